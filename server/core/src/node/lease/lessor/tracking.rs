//! Maintains lease deadlines, which count from the lease's grant or from when this member became the leader.

use std::time::Duration;

use super::deadlines::{Deadline, Deadlines};
use super::{ApplierProgress, EXPIRIES_MAX, Lessor, SCAN_INTERVAL};
use crate::mvcc::Lease;
use crate::{planted, probe};

impl Lessor {
    /// Returns whether this member is the active leader, and resets the deadlines if its leadership has changed.
    pub(super) fn is_active_leader(&mut self) -> bool {
        let (status, store) = (self.node.status(), self.node.store());
        let leads = status.leader == self.node.identity().member_id;
        // A leader has applied all earlier committed entries once it has applied one from its own term.
        let term = if leads && store.applied().term == status.term { status.term } else { 0 };
        if term != self.term {
            self.term = term;
            self.clear_deadlines();
            self.unsure.clear();
            if term != 0 {
                self.begin_times();
            }
        }
        term != 0
    }

    fn clear_deadlines(&mut self) {
        if planted!("reelected_leader_keeps_deadlines") {
            return;
        }
        self.deadlines = Deadlines::default();
    }

    /// Gives every lease its full or checkpointed TTL, plus one election timeout.
    fn begin_times(&mut self) {
        let now = self.node.platform().clock.now();
        let extension = self.node.config().election_timeout;
        self.noted_at = now;
        if planted!("inherited_lease_not_checkpointed") {
            self.inherited = self.node.store().applied().index;
        }
        for (id, Lease { ttl, remaining, granted, .. }) in self.node.store().leases() {
            let left = if remaining > 0 { remaining } else { ttl };
            if planted!("reelected_leader_keeps_deadlines") && self.deadlines.get(id).is_some() {
                continue;
            }
            self.deadlines.set(id, Deadline { granted, at: now + seconds(left) + extension });
        }
    }

    pub(super) fn begin_time(&mut self, id: i64) {
        if self.is_active_leader()
            && let Some(Lease { ttl, granted, .. }) = self.node.store().lease(id)
        {
            let now = self.node.platform().clock.now();
            self.deadlines.set(id, Deadline { granted, at: now + seconds(ttl) });
        }
    }

    /// Updates the deadlines for leases granted or revoked since the last scan, without visiting the others.
    pub(super) fn scan(&mut self) {
        let store = self.node.store();
        let mut changed = store.take_changed_leases();
        if !self.is_active_leader() {
            return;
        }
        let now = self.node.platform().clock.now();
        // Also recheck the due leases: if the store was replaced, revocations may be missing from `changed`.
        changed.extend(self.deadlines.due(now).take(2 * EXPIRIES_MAX).map(|(id, _)| id));
        for id in changed {
            let lease = store.lease(id);
            if lease.map(|lease| lease.granted) == self.deadlines.get(id).map(|end| end.granted) {
                continue;
            }
            self.unsure.remove(&id);
            match lease {
                Some(Lease { ttl, granted, .. }) => {
                    self.deadlines.set(id, Deadline { granted, at: now + seconds(ttl) });
                }
                None => self.deadlines.remove(id),
            }
        }
    }

    /// Returns whether the applier is stalled with committed entries pending. A stall longer than the scan interval
    /// extends all deadlines; no period is credited twice.
    pub(super) fn is_stalled(&mut self) -> bool {
        let (applied, committed) =
            (self.node.store().applied().index, self.node.status().commit_index);
        let (now, is_behind) = (self.node.platform().clock.now(), applied < committed);
        let is_stalled = is_behind && self.progress.is_behind && applied == self.progress.applied;
        if !is_stalled {
            self.progress = ApplierProgress { applied, is_behind, moved_at: now, ..self.progress };
            return false;
        }
        if now >= self.progress.moved_at + 2 * SCAN_INTERVAL {
            probe!("leases wait for the applier");
            // Assume the longest possible stall: one scan interval more at each end.
            let moved_at = self.progress.moved_at;
            let began = moved_at.checked_sub(SCAN_INTERVAL).unwrap_or(moved_at);
            let (from, until) = (began.max(self.progress.given_until), now + SCAN_INTERVAL);
            self.deadlines.extend_all(until - from);
            self.progress.given_until = until;
        }
        true
    }
}

pub(super) fn seconds(count: i64) -> Duration {
    Duration::from_secs(u64::try_from(count).unwrap_or(0))
}
