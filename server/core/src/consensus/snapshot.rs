//! Log compaction, and snapshots for followers that need compacted entries (Raft paper §7).

use super::core::{Core, RoleState};
use super::progress::{Progress, ProgressState};
use super::types::{Index, MessageBody, NodeId, SnapshotMark, Term};
use crate::{planted, probe};

impl Core {
    /// Reports that the state machine has applied all entries up to `index`.
    pub fn applied(&mut self, index: Index) {
        self.log.applied(index);
    }

    /// Returns the highest index up to which the log can be compacted without forcing a new snapshot on a follower.
    ///
    /// Considers the followers for which `is_waited_for` is true, and those that are receiving a snapshot. Returns
    /// `Index::MAX` if there are none, or if this member is not the leader.
    pub(crate) fn held_by_all(&self, is_waited_for: impl Fn(NodeId) -> bool) -> Index {
        let RoleState::Leader(leader) = &self.role_state else { return Index::MAX };
        let mut held = Index::MAX;
        for (id, follower) in &leader.progress {
            // Bug: compacts entries that a healthy follower still needs.
            if planted!("truncate_behind_follower")
                && !matches!(follower.state, ProgressState::Snapshot { .. })
            {
                continue;
            }
            if let ProgressState::Snapshot { after } = follower.state {
                held = held.min(after);
            } else if is_waited_for(*id) {
                held = held.min(follower.matched);
            }
        }
        held
    }

    /// Returns the memory used by the log, in bytes.
    pub(crate) fn log_bytes(&self) -> usize {
        self.log.bytes()
    }

    /// Returns the lowest index such that the entries after it use at most `bytes_max` bytes of memory.
    pub(crate) fn place_of_tail(&self, bytes_max: usize) -> Index {
        self.log.place_of_tail(bytes_max)
    }

    /// Discards the in-memory entries up to `index`, which the state machine's durable state must cover.
    ///
    /// A follower that is behind `index` then needs a snapshot, so callers should keep some entries for slow followers.
    pub fn compact(&mut self, index: Index) {
        self.log.compact(index);
    }

    /// Resets the replication progress of a member that has rejoined without its log. The entries it acknowledged
    /// earlier are no longer on its disk and must not count towards a commit.
    pub fn forget(&mut self, member: NodeId) {
        let last_index = self.log.last_index();
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        if let Some(follower) = leader.progress.get_mut(&member) {
            probe!("consensus follower progress reset");
            *follower = Progress { active: follower.active, ..Progress::new(last_index) };
        }
        self.check_after_event();
    }

    /// Reports that the snapshot transfer to `to` has ended. `ok` is true if `to` installed the snapshot.
    ///
    /// In both cases the leader next probes the follower at the start of the log. The snapshot may have been installed
    /// even if its acknowledgement was lost, and the follower would then reject any further snapshot.
    pub fn snapshot_sent(&mut self, to: NodeId, ok: bool) {
        let first_index = self.log.first_index();
        // A snapshot transfer takes time, so this member may have stepped down in the meantime.
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        let Some(follower) = leader.progress.get_mut(&to) else { return };
        if matches!(follower.state, ProgressState::Snapshot { .. }) {
            follower.probe(first_index.max(follower.matched + 1));
            if ok {
                self.replicate_to(to, true);
            } else {
                // Do not retry until the follower responds to a heartbeat.
                probe!("consensus snapshot failed");
                follower.state = ProgressState::Probe { paused: true };
            }
        }
    }

    /// Updates the log after the snapshot `mark` has been installed and made durable.
    ///
    /// A snapshot contains only committed entries, regardless of its sender and term. So it is accepted even from a
    /// stale term, and the sender is not assumed to be the leader.
    pub(super) fn install(&mut self, from: NodeId, term: Term, mark: SnapshotMark) {
        // The sender reads its state in the background, and may have applied entries of a later term by then.
        let term = term.max(mark.term);
        if term > self.term {
            probe!("consensus snapshot of a later term");
            self.become_follower(term, 0);
        }
        if mark.index <= self.log.commit() {
            probe!("consensus snapshot older than the log");
        } else if self.log.term_at(mark.index) == Some(mark.term) {
            // Keep the entries after the snapshot: this member may have acknowledged them (Raft paper §7).
            probe!("consensus snapshot within the log");
            self.commit_to(mark.index);
            self.log.skip_to(&mark);
        } else {
            probe!("consensus snapshot replaces the log");
            self.log.restart_at(&mark);
            self.membership = mark.membership.clone();
            self.outbox.snapshot = Some(mark);
        }
        self.report_membership();
        let index = self.log.commit();
        self.send_when_durable(from, MessageBody::AppendAccepted { index });
    }
}
