//! Keeps the time that leases have left: from the moment when the member takes office, or from the grant of a lease.

use std::time::Duration;

use super::ends::{End, Ends};
use super::{ENDED_MAX, LOOK_AFTER, Lessor, Looked};
use crate::mvcc::Lease;
use crate::{planted, probe};

impl Lessor {
    /// Takes office, or leaves it. False while another member leads.
    pub(super) fn holds_office(&mut self) -> bool {
        let (status, store) = (self.node.status(), self.node.store());
        let leads = status.leader == self.node.identity().member_id;
        // What was committed before its term a leader has applied when it has applied something of its term.
        let term = if leads && store.applied().term == status.term { status.term } else { 0 };
        if term != self.term {
            self.term = term;
            if !planted!("M59") {
                self.ends = Ends::default();
            }
            self.unsure.clear();
            if term != 0 {
                self.begin_times();
            }
        }
        term != 0
    }

    /// Every lease gets all of its time anew, or what was noted of it, and an election timeout on top.
    fn begin_times(&mut self) {
        let now = self.node.platform().clock.now();
        let extension = self.node.config().election_timeout;
        self.noted_at = now;
        if planted!("X4") {
            self.inherited = self.node.store().applied().index;
        }
        for (id, Lease { ttl, remaining, granted, .. }) in self.node.store().leases() {
            let left = if remaining > 0 { remaining } else { ttl };
            if planted!("M59") && self.ends.get(id).is_some() {
                continue;
            }
            self.ends.set(id, End { granted, at: now + seconds(left) + extension });
        }
    }

    pub(super) fn begin_time(&mut self, id: i64) {
        if self.holds_office()
            && let Some(Lease { ttl, granted, .. }) = self.node.store().lease(id)
        {
            let now = self.node.platform().clock.now();
            self.ends.set(id, End { granted, at: now + seconds(ttl) });
        }
    }

    /// Learns of leases that came and went. The other leases cost nothing.
    pub(super) fn look(&mut self) {
        let store = self.node.store();
        let mut changed = store.take_changed_leases();
        if !self.holds_office() {
            return;
        }
        let now = self.node.platform().clock.now();
        // A store that has replaced another does not tell which leases went in that one.
        changed.extend(self.ends.due(now).take(2 * ENDED_MAX).map(|(id, _)| id));
        for id in changed {
            let lease = store.lease(id);
            if lease.map(|lease| lease.granted) == self.ends.get(id).map(|end| end.granted) {
                continue;
            }
            self.unsure.remove(&id);
            match lease {
                Some(Lease { ttl, granted, .. }) => {
                    self.ends.set(id, End { granted, at: now + seconds(ttl) });
                }
                None => self.ends.remove(id),
            }
        }
    }

    /// Whether nothing is applied, though something is committed. Such a time does not count, once it is longer than
    /// the time between two looks: no moment is given back twice.
    pub(super) fn stands_still(&mut self) -> bool {
        let (applied, committed) =
            (self.node.store().applied().index, self.node.status().commit_index);
        let (now, is_behind) = (self.node.platform().clock.now(), applied < committed);
        let stands_still = is_behind && self.looked.is_behind && applied == self.looked.applied;
        if !stands_still {
            self.looked = Looked { applied, is_behind, moved_at: now, ..self.looked };
            return false;
        }
        if now >= self.looked.moved_at + 2 * LOOK_AFTER {
            probe!("leases wait for the applier");
            // It began before the last look that saw it move, and ends before the next one that does.
            let moved_at = self.looked.moved_at;
            let began = moved_at.checked_sub(LOOK_AFTER).unwrap_or(moved_at);
            let (from, until) = (began.max(self.looked.given_until), now + LOOK_AFTER);
            self.ends.put_off(until - from);
            self.looked.given_until = until;
        }
        true
    }
}

pub(super) fn seconds(count: i64) -> Duration {
    Duration::from_secs(u64::try_from(count).unwrap_or(0))
}
