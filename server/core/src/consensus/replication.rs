//! Log replication and commitment (Raft paper §5.3), on both the leader and the follower.

use bytes::Bytes;

use super::core::{Core, ProposeError, RoleState};
use super::log::EntryId;
use super::message_trace::trace_sent;
use super::progress::ProgressState;
use super::types::{Entry, Index, Message, MessageBody, NodeId, Payload, SafetyViolation};
use crate::probe::{Fact, fact};
use crate::{planted, probe};

impl Core {
    /// Proposes a command. A leader appends it to its log; a follower forwards it to the leader.
    ///
    /// Success does not imply a commit. Only [`committed`](super::Ready::committed) shows that the command committed.
    ///
    /// # Errors
    /// If no leader is known or a leadership transfer is in progress. The command is then guaranteed not to commit.
    pub fn propose(&mut self, command: Bytes) -> Result<(), ProposeError> {
        if self.hands_over() {
            return Err(ProposeError::HandingOver);
        }
        if matches!(self.role_state, RoleState::Leader(_)) {
            self.on_propose(command);
        } else if self.leader == 0 {
            return Err(ProposeError::NoLeader);
        } else {
            self.send(self.leader, MessageBody::Propose { command });
        }
        Ok(())
    }

    /// Appends a local or forwarded proposal to the log, if this member is the leader.
    pub(super) fn on_propose(&mut self, command: Bytes) {
        // This member may have stepped down within the same term since the follower forwarded the proposal. The
        // proposal is then dropped like a lost message, and its client times out.
        if let RoleState::Leader(leader) = &mut self.role_state {
            leader.needs_broadcast = true;
            let (term, index) = (self.term, self.log.last_index() + 1);
            self.log.push(Entry { term, index, payload: Payload::Command(command) });
        }
    }

    /// Handles an append: accepts the entries if this log contains `prev`, and rejects them otherwise.
    pub(super) fn on_append(&mut self, prev: EntryId, entries: Vec<Entry>, commit: Index) {
        if prev.index < self.log.commit() {
            probe!("consensus append from before the commit index");
            let index = self.log.commit();
            self.send_when_durable(self.leader, MessageBody::AppendAccepted { index });
            return;
        }
        let prev_matches = self.log.term_at(prev.index) == Some(prev.term);
        // Bug: ignores the term in the consistency check.
        let prev_matches = if planted!("append_ignores_previous_entry") {
            prev.index <= self.log.last_index()
        } else {
            prev_matches
        };
        if !prev_matches {
            return self.reject(prev);
        }
        let index = prev.index + entries.len() as Index;
        for entry in &entries {
            self.report_pending_role(&entry.payload);
        }
        if let Err(broken) = self.log.splice(entries) {
            self.outbox.broken = Some(broken);
            return;
        }
        self.join();
        self.commit_held(commit, index);
        self.send_when_durable(self.leader, MessageBody::AppendAccepted { index });
    }

    /// Handles a `Committed` message. It is rejected like an append if this log does not contain `last`, since earlier
    /// appends may have been lost. Returns whether the message was accepted.
    pub(super) fn on_committed(&mut self, last: EntryId, commit: Index) -> bool {
        if last.index < self.log.commit() {
            probe!("consensus commit notice out of date");
            return false;
        }
        if self.log.term_at(last.index) != Some(last.term) {
            probe!("consensus commit notice for a missing entry");
            self.reject(last);
            return false;
        }
        self.commit_held(commit, last.index);
        true
    }

    /// Advances to the leader's commit index, but not past `held`, the last index known to match the leader's log.
    fn commit_held(&mut self, commit: Index, held: Index) {
        let held = if planted!("follower_commits_unmatched") { commit } else { held };
        self.commit_to(commit.min(held));
    }

    /// Reports to the leader that this log does not contain `prev`, with a hint at where the two logs may match.
    fn reject(&mut self, prev: EntryId) {
        let hint = self.log.last_at_or_below(prev);
        let body = MessageBody::AppendRejected {
            rejected: prev.index,
            hint_index: hint.index,
            hint_term: hint.term,
        };
        self.send(self.leader, body);
    }

    /// Handles a heartbeat. `commit` never exceeds what this member acknowledged, so a shorter log has lost entries.
    pub(super) fn on_heartbeat(&mut self, commit: Index, context: Bytes) {
        let last = self.log.last_index();
        if commit > last {
            probe!("consensus follower has lost entries");
            self.outbox.broken = Some(SafetyViolation::LostEntries { known: commit, last });
            return;
        }
        self.commit_to(commit);
        self.send(self.leader, MessageBody::HeartbeatResponse { context });
    }

    pub(super) fn on_accepted(&mut self, from: NodeId, index: Index) {
        let first_index = self.log.first_index();
        // This member may have stepped down within the same term, or the response may acknowledge a snapshot that it
        // sent as the leader of an earlier term.
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        let Some(follower) = leader.progress.get_mut(&from) else { return };
        follower.active = true;
        // A leader's log contains every committed entry and never shrinks during its term, so no follower can match
        // beyond its end. Such a response means that safety was violated elsewhere; ignore it.
        if index > self.log.last_index() {
            return;
        }
        let has_advanced = follower.accepted(index, first_index);
        if has_advanced {
            self.advance_commit();
        }
        self.replicate_to(from, false);
        if has_advanced {
            self.hand_over_as_arbiter();
            self.send_timeout_now();
        }
    }

    pub(super) fn on_rejected(&mut self, from: NodeId, rejected: Index, hint: EntryId) {
        probe!("consensus append rejected");
        // This member may have stepped down within the same term since it sent the append.
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        let Some(follower) = leader.progress.get_mut(&from) else { return };
        follower.active = true;
        let hint = self.log.last_at_or_below(hint);
        if follower.rejected(rejected, hint.index) {
            self.replicate_to(from, true);
        }
    }

    pub(super) fn on_heartbeat_response(&mut self, from: NodeId, context: &[u8]) {
        // This member may have stepped down within the same term, or just now because this response has a higher term.
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        let Some(follower) = leader.progress.get_mut(&from) else { return };
        follower.record_heartbeat_response(&self.config);
        let is_probed = matches!(follower.state, ProgressState::Probe { .. });
        let is_behind = follower.matched < self.log.last_index();
        self.on_round_acknowledged(from, context);
        if planted!("lost_append_not_resent") {
            return;
        }
        if is_probed || is_behind {
            // The last append may have been lost, with no later one to reveal the gap. Force another append.
            self.replicate_to(from, true);
        }
    }

    /// Reports that messages to `node` were lost. A leader stops pipelining appends to it and falls back to probing.
    pub fn unreachable(&mut self, node: NodeId) {
        // Non-leaders send messages too, and a leader may have stepped down since it sent the lost message.
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        if let Some(follower) = leader.progress.get_mut(&node)
            && follower.is_replicating()
        {
            probe!("consensus follower unreachable");
            follower.probe(follower.matched + 1);
        }
    }

    /// Sends every follower a heartbeat with the commit index and, if reads are pending, the current round number.
    pub(super) fn send_heartbeats(&mut self) {
        let committed = self.advertised_commit();
        // Check-quorum may have made this member step down earlier in the same tick.
        let RoleState::Leader(leader) = &self.role_state else { return };
        let context = leader.reads.context();
        for (&to, follower) in &leader.progress {
            // Bug: never sends heartbeats to the follower with the highest ID.
            if planted!("last_member_gets_no_heartbeat")
                && leader.progress.keys().next_back() == Some(&to)
            {
                continue;
            }
            let commit = follower.matched.min(committed);
            let commit = if planted!("heartbeat_omits_commit") { 0 } else { commit };
            let body = MessageBody::Heartbeat { commit, context: context.clone() };
            let message = Message { from: self.config.id, to, term: self.term, body };
            self.outbox.messages.push(trace_sent(message));
        }
    }

    /// Sends new entries and the commit index to every follower, subject to flow control.
    pub(super) fn broadcast_appends(&mut self) {
        let leader = self.role_state.expect_leader();
        leader.needs_broadcast = false;
        for to in leader.progress.keys().copied().collect::<Vec<_>>() {
            self.replicate_to(to, false);
        }
        self.drop_notified_members();
    }

    /// Sends follower `to` the entries it lacks or, if there are none, just a new commit or durable index. With `force`,
    /// sends an append even if it is empty, to elicit a response.
    pub(super) fn replicate_to(&mut self, to: NodeId, mut force: bool) {
        let (commit, remembers) = (self.advertised_commit(), self.is_membership_durable());
        let announceable = self.announceable(to);
        let has_state = self.kind_of(self.config.id).rules().supplies_state;
        let leader = self.role_state.expect_leader();
        let Some(follower) = leader.progress.get_mut(&to) else { return };
        while !follower.is_paused(&self.config) {
            let prev_index = follower.next - 1;
            let Some(prev_term) = self.log.term_at(prev_index) else {
                if follower.active && has_state {
                    probe!("consensus follower needs a snapshot");
                    follower.state = ProgressState::Snapshot { after: self.log.applied_index() };
                    self.outbox.snapshots_to.push(to);
                }
                return;
            };
            let mut entries = self.log.slice(follower.next, self.config.append_bytes_max);
            crate::at_limit!(
                "bound-append-bytes",
                entries.last().is_some_and(|it| it.index < self.log.stable())
            );
            if !remembers {
                // A newly promoted voter that has not learned of its promotion never campaigns. If it had entries that
                // this leader then lost in a crash, it would also deny this member its vote, and no leader could be
                // elected. So send only locally durable entries until the membership's commit is durable.
                entries.retain(|entry| entry.index <= self.log.stable());
            }
            // A follower that was told of a durable index commits up to there by itself.
            let durable = announceable.min(prev_index);
            let has_news = follower.sent_commit.max(follower.sent_durable) < commit;
            let announces =
                follower.is_replicating() && follower.sent_durable.max(commit) < durable;
            if entries.is_empty() && !force && !has_news && !announces {
                return;
            }
            let is_answered = force || !entries.is_empty() || !follower.is_replicating();
            force = false;
            follower
                .sent(prev_index + entries.len() as Index, entries.iter().map(Entry::size).sum());
            follower.sent_commit = commit;
            let body = if is_answered {
                MessageBody::Append { prev_index, prev_term, entries, commit }
            } else if announces {
                fact(Fact::Other { what: "announces durable", number: durable });
                follower.sent_durable = durable;
                leader.announced = leader.announced.max(durable);
                MessageBody::Durable {
                    last_index: prev_index,
                    last_term: prev_term,
                    commit,
                    durable,
                }
            } else {
                MessageBody::Committed { last_index: prev_index, last_term: prev_term, commit }
            };
            let message = Message { from: self.config.id, to, term: self.term, body };
            self.outbox.messages.push(trace_sent(message));
        }
    }

    /// Commits the highest index that is durable on a quorum, if that entry is from the current term.
    ///
    /// An entry from an earlier term can be overwritten even though a quorum has it, so it commits only together with
    /// a later entry (Raft paper §5.4.2, figure 8).
    pub(super) fn advance_commit(&mut self) {
        // Every role calls this after a batch becomes durable, but only a leader counts replicas.
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        // The leader writes in parallel with its followers, and counts only its durable entries (Raft thesis §10.2.1).
        let own = self.log.stable();
        let own = if planted!("ack_before_durable") { self.log.last_index() } else { own };
        let (me, progress) = (self.config.id, &leader.progress);
        let reached = self.membership.deciding(&self.log).reached_by_quorum(|id| {
            if id == me { own } else { progress.get(&id).map_or(0, |follower| follower.matched) }
        });
        let is_own_term = self.log.term_at(reached) == Some(self.term);
        let is_own_term = if planted!("commit_old_term_by_count") { true } else { is_own_term };
        if reached > self.log.commit() && is_own_term {
            leader.needs_broadcast = true;
            let has_changed = self.commit_to(reached);
            self.release_held_reads();
            if has_changed {
                // The new membership may have a smaller quorum, which may have replicated more entries.
                self.advance_commit();
            }
            self.leave_joint();
        }
    }

    /// Advances the commit index and puts any newly committed membership into effect. Returns whether there was one.
    pub(super) fn commit_to(&mut self, index: Index) -> bool {
        let mut changed = None;
        for entry in self.log.commit_to(index) {
            let crc = entry.payload.crc();
            fact(Fact::Committed { index: entry.index, term: entry.term, crc });
            if let Payload::Membership { membership, .. } = &entry.payload {
                fact(Fact::MembershipCommitted {
                    index: entry.index,
                    members: membership.checksum(),
                });
                changed = Some((entry.index, membership.clone()));
            }
        }
        let has_changed = changed.is_some();
        if let Some((index, membership)) = changed {
            self.membership_at = index;
            self.begin_membership(*membership);
        }
        has_changed
    }
}
