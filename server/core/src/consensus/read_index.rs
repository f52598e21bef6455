//! `ReadIndex`: linearizable reads without a log entry (Raft thesis §6.4).
//!
//! The leader records its commit index, then confirms its leadership with a *round* of heartbeats that starts after the
//! read was requested. Rounds are numbered within a term, and responses from other terms never reach this module, so a
//! response cannot confirm a read requested after its round started. Compare etcd issue 20418, where a delayed response
//! to an earlier attempt confirmed a later one on a leader that had been deposed in between.
//!
//! A follower's request counts as that follower's confirmation: it was sent in the leader's term, after the read began,
//! by a member that had not voted for a later leader. In a three-member cluster, leader and follower form a quorum, so
//! no round is needed.
//!
//! If followers may commit first, the leader records the highest index that they can have committed
//! (`follower_commit`).
//!
//! A new leader does not know the true commit index until it has committed an entry of its own term, and holds reads
//! until then (Raft paper §8).

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::core::{Core, RoleState};
use super::types::{Index, MessageBody, NodeId, ReadState};
use crate::probe::{RaftEvent, raft_event};
use crate::{planted, probe};

/// The requesting member and the context that identifies its read.
type ReadRequest = (NodeId, Bytes);

/// A read that waits for a quorum to acknowledge heartbeat round `round`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingRead {
    request: ReadRequest,
    index: Index,
    round: u64,
}

/// A leader's unconfirmed reads in its current term.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Reads {
    /// Reads held until the first commit of the term.
    held: Vec<ReadRequest>,
    /// Reads that wait for a heartbeat round, ordered by round.
    pending: VecDeque<PendingRead>,
    /// Number of the latest heartbeat round started.
    round: u64,
    /// Latest round that each follower has acknowledged.
    acknowledged: BTreeMap<NodeId, u64>,
}

impl Reads {
    /// Returns whether a read is waiting for a heartbeat round that has not started yet.
    pub(super) fn wants_round(&self) -> bool {
        self.pending.back().is_some_and(|read| read.round > self.round)
    }

    /// Returns the heartbeat context: the current round number while reads are pending, and empty otherwise.
    pub(super) fn context(&self) -> Bytes {
        if self.pending.is_empty() {
            Bytes::new()
        } else {
            Bytes::copy_from_slice(&self.round.to_be_bytes())
        }
    }

    /// Asserts that pending reads are ordered by round, that no follower has acknowledged a future round, and that no
    /// read is still held after the first commit of the term.
    pub(super) fn check_invariants(&self, has_committed: bool) {
        let held = self.held.len();
        assert!(held == 0 || !has_committed, "{held} reads held after the term's first commit");
        let mut before = 0;
        for read in &self.pending {
            assert!(
                before <= read.round,
                "reads out of order: {read:?} is queued after round {before}"
            );
            before = read.round;
        }
        assert!(
            before <= self.round + 1,
            "a read waits for round {before}, but the current round is {}",
            self.round
        );
        for (id, &acknowledged) in &self.acknowledged {
            assert!(
                acknowledged <= self.round,
                "member {id:x} acknowledged round {acknowledged}, but the current round is {}",
                self.round
            );
        }
    }

    fn enqueue(&mut self, request: ReadRequest, index: Index) {
        let round = self.round + 1;
        // Bug: joins the previous read's round, which may have started already.
        let round = if planted!("late_response_confirms_read") {
            self.pending.back().map_or(round, |last| last.round)
        } else {
            round
        };
        self.pending.push_back(PendingRead { request, index, round });
    }
}

impl Core {
    /// Requests a read index for a linearizable read.
    ///
    /// `context` identifies this attempt and must never be reused. The result is reported in
    /// [`reads`](super::Ready::reads) or [`dropped_reads`](super::Ready::dropped_reads).
    pub fn read_index(&mut self, context: Bytes) {
        if matches!(self.role_state, RoleState::Leader(_)) {
            self.on_read_index(self.config.id, context);
        } else if self.leader == 0 {
            self.drop_read(context);
        } else {
            self.forwarded.insert(context.clone(), 0);
            self.send(self.leader, MessageBody::ReadIndex { context });
        }
    }

    /// Handles a read index request from this member or from a follower.
    pub(super) fn on_read_index(&mut self, from: NodeId, context: Bytes) {
        raft_event(|| RaftEvent::Asked(self.own(), (from, &context[..])));
        let (commit, index) = (self.log.commit(), self.visible_index());
        // This member may have stepped down within the same term since the follower sent its request. The follower
        // retries when it learns of a new leader, or after an election timeout.
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        let first_index = leader.first_index;
        // Bug: serves reads before the first commit of the term.
        let first_index = if planted!("read_before_term_commit") { 0 } else { first_index };
        if commit < first_index {
            probe!("consensus read held until the term's first commit");
            leader.reads.held.push((from, context));
        } else if self
            .membership
            .deciding(&self.log)
            .quorum_is(|id| id == self.config.id || id == from)
        {
            self.respond_to_read(from, context, index);
        } else {
            leader.reads.enqueue((from, context), index);
        }
    }

    /// Queues the held reads for confirmation once the first entry of the term is committed.
    pub(super) fn release_held_reads(&mut self) {
        let (commit, index) = (self.log.commit(), self.visible_index());
        let leader = self.role_state.expect_leader();
        if commit >= leader.first_index {
            for request in std::mem::take(&mut leader.reads.held) {
                leader.reads.enqueue(request, index);
            }
        }
    }

    /// Starts one heartbeat round for all reads requested since the previous round.
    pub(super) fn begin_round(&mut self) {
        self.role_state.expect_leader().reads.round += 1;
        self.send_heartbeats();
        self.confirm_reads();
    }

    /// Records that follower `from` acknowledged the heartbeat round in `context`.
    pub(super) fn on_round_acknowledged(&mut self, from: NodeId, context: &[u8]) {
        // The context is empty if no read was pending when the heartbeat was sent.
        let Ok(bytes) = <[u8; 8]>::try_from(context) else { return };
        let leader = self.role_state.expect_leader();
        let latest = leader.reads.acknowledged.entry(from).or_default();
        *latest = u64::from_be_bytes(bytes).max(*latest);
        self.confirm_reads();
    }

    /// Responds to every read whose heartbeat round a quorum has acknowledged.
    pub(super) fn confirm_reads(&mut self) {
        let me = self.config.id;
        let reads = &mut self.role_state.expect_leader().reads;
        let confirmed = self.membership.deciding(&self.log).reached_by_quorum(|id| {
            if id == me { reads.round } else { reads.acknowledged.get(&id).copied().unwrap_or(0) }
        });
        // Bug: confirms reads without waiting for a quorum.
        let confirmed = if planted!("read_without_quorum") { reads.round } else { confirmed };
        let mut confirmed_reads = Vec::new();
        while let Some(read) = reads.pending.pop_front_if(|read| read.round <= confirmed) {
            confirmed_reads.push(read);
        }
        for PendingRead { request: (to, context), index, .. } in confirmed_reads {
            self.respond_to_read(to, context, index);
        }
    }

    fn respond_to_read(&mut self, to: NodeId, context: Bytes, index: Index) {
        raft_event(|| RaftEvent::Confirms(self.own(), (to, &context[..]), index));
        if to == self.config.id {
            self.outbox.reads.push(ReadState { context, index });
        } else {
            self.send(to, MessageBody::ReadIndexResponse { context, index });
        }
    }

    /// Handles the leader's response to a forwarded read. A response to a read that was already dropped is ignored.
    pub(super) fn on_read_index_response(&mut self, context: Bytes, index: Index) {
        if self.forwarded.remove(&context).is_some() {
            let index =
                if planted!("follower_read_uses_local_commit") { self.log.commit() } else { index };
            self.outbox.reads.push(ReadState { context, index });
        } else {
            probe!("consensus read answered too late");
        }
    }

    /// Ages the forwarded reads by one tick, and drops those older than an election timeout: the request or the
    /// response was probably lost.
    pub(super) fn age_forwarded_reads(&mut self) {
        let limit = self.config.election_timeout_ticks;
        let dropped = &mut self.outbox.dropped_reads;
        self.forwarded.retain(|context, age_ticks| {
            *age_ticks += 1;
            if *age_ticks > limit {
                probe!("consensus read dropped without an answer");
                dropped.push(context.clone());
            }
            *age_ticks <= limit
        });
    }

    /// Drops all forwarded reads after a leader change, since no response will arrive.
    pub(super) fn drop_forwarded_reads(&mut self) {
        for context in std::mem::take(&mut self.forwarded).into_keys() {
            self.drop_read(context);
        }
    }

    /// Drops this member's own pending reads when it loses leadership. Followers drop their forwarded reads themselves.
    pub(super) fn drop_reads_of(&mut self, reads: Reads) {
        let pending = reads.pending.into_iter().map(|read| read.request);
        for (from, context) in reads.held.into_iter().chain(pending) {
            if from == self.config.id {
                self.drop_read(context);
            } else {
                probe!("consensus former leader drops a follower's read");
            }
        }
    }

    fn drop_read(&mut self, context: Bytes) {
        probe!("consensus read dropped");
        self.outbox.dropped_reads.push(context);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns two pending reads: one waits for round 2, which has started but is unacknowledged, and one for round 3.
    fn reads() -> Reads {
        let mut reads = Reads { round: 1, ..Reads::default() };
        reads.enqueue((1, Bytes::from_static(b"a")), 5);
        reads.round = 2;
        reads.enqueue((1, Bytes::from_static(b"b")), 5);
        reads.acknowledged.insert(2, 1);
        reads.check_invariants(true);
        reads
    }

    #[test]
    #[should_panic(expected = "1 reads held after the term's first commit")]
    fn a_read_held_after_the_first_commit_is_detected() {
        let mut reads = reads();
        reads.held.push((1, Bytes::new()));
        reads.check_invariants(false);
        reads.check_invariants(true);
    }

    #[test]
    #[should_panic(expected = "is queued after round 3")]
    fn reads_out_of_order_are_detected() {
        let mut reads = reads();
        reads.pending.swap(0, 1);
        reads.check_invariants(true);
    }

    #[test]
    #[should_panic(expected = "a read waits for round 9, but the current round is 2")]
    fn a_read_waiting_for_a_skipped_round_is_detected() {
        let mut reads = reads();
        reads.pending[1].round = 9;
        reads.check_invariants(true);
    }

    #[test]
    #[should_panic(expected = "2 acknowledged round 3, but the current round is 2")]
    fn an_ack_for_a_future_round_is_detected() {
        let mut reads = reads();
        reads.acknowledged.insert(2, 3);
        reads.check_invariants(true);
    }
}
