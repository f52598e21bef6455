//! Snapshots and compaction: the log forgets its beginning, and laggards get the state instead.

use super::core::{Core, RoleState};
use super::progress::{Progress, ProgressState};
use super::types::{Index, MessageBody, NodeId, SnapshotMark, Term};
use crate::{planted, probe};

impl Core {
    /// The state machine has applied up to `index`.
    pub fn applied(&mut self, index: Index) {
        self.log.applied(index);
    }

    /// The last entry that a leader can do without: all followers hold it that are waited for, or get it with a snapshot.
    /// What comes after it is on its way to one of them, or will be; cut off, it could only come as a snapshot.
    pub fn held_by_all(&self, is_waited_for: impl Fn(NodeId) -> bool) -> Index {
        let RoleState::Leader(leader) = &self.role_state else { return Index::MAX };
        let needs = leader.progress.iter().filter_map(|(id, follower)| match follower.state {
            ProgressState::Snapshot { after } => Some(after),
            _ if planted!("S5") => None,
            _ => is_waited_for(*id).then_some(follower.matched),
        });
        needs.min().unwrap_or(Index::MAX)
    }

    /// Bytes that the log takes in memory.
    pub fn log_bytes(&self) -> usize {
        self.log.bytes()
    }

    /// The entry after which the log takes at most so many bytes.
    pub fn place_of_tail(&self, bytes_max: usize) -> Index {
        self.log.place_of_tail(bytes_max)
    }

    /// Forgets entries up to `index`, which the state machine's durable state covers.
    ///
    /// A follower that lags behind `index` then needs a snapshot: keep some entries for laggards.
    pub fn compact(&mut self, index: Index) {
        self.log.compact(index);
    }

    /// A member comes back without its log: what it acknowledged is on its disk no more, and counts for
    /// no commit from now on.
    pub fn forget(&mut self, member: NodeId) {
        let last_index = self.log.last_index();
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        if let Some(follower) = leader.progress.get_mut(&member) {
            probe!("consensus follower forgotten");
            *follower = Progress { active: follower.active, ..Progress::new(last_index) };
        }
        self.check_after_event();
    }

    /// Sending a snapshot to `to` came to an end; `ok` when `to` has installed it.
    ///
    /// Either way the follower is asked whether it holds what the log begins after: it may have
    /// got there though the answer was lost, and would then refuse every further snapshot.
    pub fn snapshot_sent(&mut self, to: NodeId, ok: bool) {
        let first_index = self.log.first_index();
        // The snapshot was on its way for a while: this member may have stepped down since.
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        let Some(follower) = leader.progress.get_mut(&to) else { return };
        if matches!(follower.state, ProgressState::Snapshot { .. }) {
            follower.probe(first_index.max(follower.matched + 1));
            if ok {
                self.replicate_to(to, true);
            } else {
                // Not before the follower is heard again.
                probe!("consensus snapshot failed");
                follower.state = ProgressState::Probe { paused: true };
            }
        }
    }

    /// The state of `mark` was installed here and is durable: the log follows.
    ///
    /// What a snapshot holds is committed, whoever sent it and in whatever term; so an old term is
    /// no reason to refuse, and the sender is not taken for the leader.
    pub(super) fn install(&mut self, from: NodeId, term: Term, mark: SnapshotMark) {
        if term > self.term {
            probe!("consensus snapshot of a later term");
            self.become_follower(term, 0);
        }
        if mark.index <= self.log.commit() {
            probe!("consensus snapshot older than the log");
        } else if self.log.term_at(mark.index) == Some(mark.term) {
            // Entries after the mark may have been acknowledged: they stay.
            probe!("consensus snapshot within the log");
            self.commit_to(mark.index);
            self.log.skip_to(&mark);
        } else {
            probe!("consensus snapshot replaces the log");
            self.log.restart_at(&mark);
            self.membership = mark.membership.clone();
            self.outbox.snapshot = Some(mark);
        }
        self.tell_members();
        let index = self.log.commit();
        self.send_when_durable(from, MessageBody::AppendAccepted { index });
    }
}
