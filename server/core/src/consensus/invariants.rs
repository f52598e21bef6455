//! Invariants of the Raft core that are asserted after every event.
//!
//! [`Log`](super::log::Log), [`Progress`](super::progress::Progress) and the outbox assert their own invariants. This
//! module asserts those that span components:
//!
//! - A leader or candidate has voted for itself. Only a leader records itself as the leader.
//! - No log entry has a term above the current term.
//! - At most one membership change in the log is uncommitted.
//! - A joint membership is followed only by the entry that leaves it. Only a leader that is not a voter is retiring.
//! - A leader has the first entry of its term, unless it has compacted that entry.
//! - No follower's match index exceeds the leader's last index, and no follower was sent a commit index above the
//!   leader's.
//! - The leader tracks the progress of all other members, and of removed members that have not been notified yet.
//! - Forwarded reads are pending only while another member is the leader.
//! - The log and the outbox track the same number of batches in flight.
//!
//! The checks run in builds with debug assertions, such as tests, and in the simulator.

use super::core::{Core, Leader, RoleState};
use super::progress::ProgressState;

/// Number of events between two full scans of the log.
const SCAN_EVENTS: u32 = 256;

impl Core {
    /// Asserts the cheap invariants after every event, and the expensive ones every `SCAN_EVENTS` events.
    pub(super) fn check_after_event(&mut self) {
        if cfg!(any(debug_assertions, madsim)) {
            self.events_checked = self.events_checked.wrapping_add(1);
            self.check_invariants();
            if self.events_checked.is_multiple_of(SCAN_EVENTS) {
                self.scan_invariants();
            }
        }
    }

    /// Asserts the invariants that are cheap to check.
    pub(super) fn check_invariants(&self) {
        self.log.check_invariants();
        self.outbox.check_invariants();
        self.check_role();
        self.check_joint();
        let (me, last_term) = (self.config.id, self.log.last_term());
        assert!(
            last_term <= self.term,
            "last log term {last_term} exceeds current term {}",
            self.term
        );
        let shortest = self.config.election_timeout_ticks;
        let drawn = self.randomized_timeout_ticks;
        assert!(
            (shortest..2 * shortest).contains(&drawn),
            "election timeout of {drawn} ticks is outside [{shortest}, {})",
            2 * shortest
        );
        assert!(
            self.forwarded.is_empty() || (self.leader != 0 && self.leader != me),
            "{} forwarded reads are pending, but the leader is {:x} (none or this member)",
            self.forwarded.len(),
            self.leader
        );
        let (pending_batches, batches) = (self.log.pending_batches(), self.outbox.in_flight.len());
        assert_eq!(
            pending_batches, batches,
            "log and outbox disagree on the number of batches in flight"
        );
        let before = self.outbox.prev_hard_state();
        assert!(before.term <= self.term, "term decreased to {} from {}", self.term, before.term);
        let commit = self.log.commit();
        assert!(
            before.commit <= commit,
            "commit index decreased to {commit} from {}",
            before.commit
        );
    }

    /// Asserts the invariants that require a scan of all entries or all members.
    pub(super) fn scan_invariants(&self) {
        self.log.scan_entries();
        self.log.check_changes();
        if let RoleState::Leader(leader) = &self.role_state {
            let followers = leader.progress.keys().copied();
            let followers: Vec<_> = followers.filter(|id| !leader.leaving.contains(id)).collect();
            assert_eq!(followers, self.others(), "leader must track exactly the other members");
        }
    }

    fn check_role(&self) {
        let (me, role) = (self.config.id, self.role());
        match &self.role_state {
            RoleState::Follower => {
                assert_ne!(self.leader, me, "a follower must not record itself as the leader");
            }
            RoleState::PreCandidate { late, .. } => {
                assert_eq!(self.leader, 0, "a {role:?} must not have a leader");
                assert!(
                    late.is_none() || self.vote == me,
                    "member {me:x} counts late votes but did not vote for itself"
                );
            }
            RoleState::Candidate { .. } => {
                assert_eq!(self.leader, 0, "a {role:?} must not have a leader");
                assert_eq!(self.vote, me, "a {role:?} must have voted for itself");
            }
            RoleState::Leader(leader) => {
                assert_eq!(self.leader, me, "a leader must record itself as the leader");
                assert_eq!(self.vote, me, "a leader must have voted for itself");
                self.check_leader(leader);
            }
        }
    }

    fn check_leader(&self, leader: &Leader) {
        let (last, commit) = (self.log.last_index(), self.log.commit());
        let (first, first_held) = (leader.first_index, self.log.first_index());
        assert!(
            first < first_held || self.log.term_at(first) == Some(self.term),
            "the leader's first entry {first} is not from its term {}",
            self.term
        );
        leader.reads.check_invariants(commit >= first);
        for (id, follower) in &leader.progress {
            follower.check_invariants(self.config.inflight_max);
            let (matched, next) = (follower.matched, follower.next);
            assert!(
                matched <= last,
                "follower {id:x}: match index {matched} exceeds last index {last}"
            );
            assert!(
                next <= last + 1,
                "follower {id:x}: next index {next} exceeds last index {last} + 1"
            );
            assert!(
                follower.sent_commit <= commit,
                "follower {id:x} was sent commit index {}, but the leader's is {commit}",
                follower.sent_commit
            );
            assert!(
                !matches!(follower.state, ProgressState::Snapshot { .. })
                    || matched + 1 < first_held,
                "follower {id:x} at match index {matched} awaits a snapshot, but the log starts at {first_held}"
            );
        }
    }
}
