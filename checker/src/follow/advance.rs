//! Checks the revisions that are complete, and drops the records that are no longer needed.

use super::window::{Checked, Status, Window};
use super::{Follower, Held};
use crate::history::{History, Record, Role};
use crate::initial_store;
use crate::linearizability::CheckedRange;
use crate::model::Store;
use crate::partly_checked::reads_below;
use crate::verdict::Verdict;

impl Follower {
    /// Checks the revisions for which all records have arrived.
    pub(super) fn judge(&mut self) {
        let Some(latest) = self.clock.before(self.called_before) else { return };
        let silent = !self.cut && self.origin.start_revision.is_none();
        if silent && initial_store::past(self.held.iter().map(|held| &held.record)).is_some() {
            self.whole = true;
            return;
        }
        if let broken @ Verdict::Broken(_) = self.ledger.check(self.called_before) {
            return self.end(Some(broken));
        }
        let until = latest.value / 2 - 1;
        if until <= self.base() {
            self.wait();
            return;
        }
        let all = std::mem::take(&mut self.held);
        let most = until.saturating_mul(2).saturating_add(1);
        let (inside, mut outside): (Vec<Held>, Vec<Held>) =
            all.into_iter().partition(|held| is_inside(held.role, until));
        let later = outside.iter().filter(|held| slot_above(held.role, most));
        let seen_ns = later.filter_map(|held| held.record.return_ns).min().unwrap_or(u64::MAX);
        let guess = inside.len() > self.options.most;
        let (records, roles): (Vec<Record>, Vec<Role>) =
            inside.into_iter().map(|held| (held.record, held.role)).unzip();
        let history = History { origin: self.origin.clone(), records };
        let (unplaced, quiet) = (self.unplaced.clone(), self.quiet.clone());
        let (base, ambiguities) = (self.base(), self.ambiguities.clone());
        let judged =
            CheckedRange { base, until: Some(until), seen_ns, unplaced, quiet, ambiguities };
        let store = self.store.take().expect("the previous window left a store");
        let floor = store.floor();
        let judged = self.window(&history, &roles, judged, guess, store);
        let held = history.records.into_iter().zip(roles);
        let held = held.map(|(record, role)| Held { record, role });
        match judged {
            Status::Broken(verdict) => {
                self.held.extend(held);
                self.end(Some(verdict));
            }
            Status::Stuck(store, verdict) => {
                self.store = Some(*store);
                self.held.extend(held);
                self.held.append(&mut outside);
                if self.held.len() > self.options.most {
                    self.end(Some(verdict));
                }
            }
            Status::Checked(firm) => {
                let held: Vec<Held> = held.collect();
                let done = held.iter().zip(&firm.keep).filter(|(_, keep)| !**keep);
                let older = done.filter(|(held, _)| reads_below(&held.record, floor)).count();
                self.skip_old(older);
                let held = held.into_iter();
                let kept = held.zip(&firm.keep).filter(|(_, keep)| **keep).map(|(held, _)| held);
                self.held.extend(kept);
                self.held.append(&mut outside);
                self.forward(*firm);
            }
        }
        self.wait();
    }

    /// Checks a range of revisions, starting from `store`.
    pub(super) fn window(
        &self,
        history: &History,
        roles: &[Role],
        judged: CheckedRange,
        guess: bool,
        mut store: Store,
    ) -> Status {
        let by = if judged.until.is_some() { self.called_before } else { u64::MAX };
        let leases = (!self.ledger.is_idle()).then(|| self.ledger.leases(by));
        if let Some(leases) = &leases {
            leases.prepare(&mut store);
        }
        let options = self.options.check_options();
        let (starts, timelines) = (&self.starts, &self.ledger.timelines);
        Window { history, roles, judged, starts, guess, leases, timelines, options }.judge(store)
    }

    /// Adopts the result of a checked window as the starting state for the next.
    fn forward(&mut self, firm: Checked) {
        self.figures.placed += firm.placed;
        self.figures.steps += firm.steps;
        self.guessed = self.guessed.or(firm.guessed);
        self.ambiguities = firm.ambiguities;
        self.unjudged += firm.dropped;
        self.skipped.merge(&firm.skipped);
        self.unplaced.extend(firm.unplaced);
        let held =
            self.held.iter().filter(|held| matches!(held.role, Role::Compaction | Role::Error));
        let ids: Vec<u64> = held.map(|held| held.record.id).collect();
        let ids: std::collections::BTreeSet<u64> = ids.into_iter().collect();
        self.unplaced.retain(|id, _| ids.contains(id));
        self.starts = firm.starts;
        let mut store = firm.store;
        if let Some(it) = &firm.timelines {
            self.ledger.timelines.advance(&store, &it.clock, &it.filled, it.may_inherit);
        }
        if !self.ledger.is_idle() {
            self.ledger.forward(&mut store, &firm.ended);
        }
        self.cut = true;
        self.figures.revisions = store.revision();
        store.forget(store.revision() - self.options.past);
        self.store = Some(store);
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
    }
}

/// Returns whether a record with `role` belongs to the window that ends at revision `until`.
fn is_inside(role: Role, until: i64) -> bool {
    match role {
        Role::Mutator(revision) | Role::Observer(revision) | Role::Local(revision) => {
            revision <= until
        }
        _ => true,
    }
}

fn slot_above(role: Role, slot: i64) -> bool {
    match role {
        Role::Mutator(revision) => revision.saturating_mul(2) > slot,
        Role::Observer(revision) => revision.saturating_mul(2).saturating_add(1) > slot,
        _ => false,
    }
}
