//! Checks whether a write can have produced an unclaimed revision, given what responses show of its keys.

use std::collections::BTreeSet;

use super::Replay;
use crate::history::{Blob, Event, EventType};
use crate::linearizability::key_fit::{Fit, Hole};
use crate::model::{Change, Version};

impl Replay<'_, '_> {
    /// Returns whether the write's response header and lease lifetime allow it to produce revision `hole`.
    pub(in crate::linearizability) fn could_make(&self, number: u32, hole: i64) -> bool {
        let (first, last) = self.indeterminate.writes[number as usize].within;
        (first..=last).contains(&hole)
    }

    /// Returns how many indeterminate writes were called early enough to produce `revision`. They have
    /// the lowest indexes.
    pub(in crate::linearizability) fn in_time(&self, revision: i64) -> u32 {
        let place = self.place(revision.clamp(self.ops.base + 1, self.top));
        self.indeterminate.called_by(self.called_by[place]) as u32
    }

    pub(super) fn fit_put(&self, key: &Blob, hole: i64, now: Option<&Version>) -> Fit {
        let Some(known) = self.answer_evidence.of(key) else { return Fit::Free };
        let counted = self.answer_evidence.counted;
        known.fit_put(&Hole { revision: hole, counted, in_time: &|by| self.in_time(by) }, now)
    }

    pub(super) fn fit_delete(&self, key: &Blob, hole: i64, now: &Version) -> Fit {
        let Some(known) = self.answer_evidence.of(key) else { return Fit::Free };
        let putters = self.indeterminate.number(key);
        let putters = putters.map_or(&[][..], |key| self.indeterminate.suppliers(key));
        let counted = self.answer_evidence.counted;
        let at = Hole { revision: hole, counted, in_time: &|by| self.in_time(by) };
        known.fit_delete(&at, now, putters)
    }

    /// Returns whether write `number`, as the next revision, causes all of `events`. Leaves the store unchanged.
    pub(super) fn causes_all(&mut self, number: u32, events: &[&Event]) -> bool {
        let before = self.store.revision();
        let request = &self.indeterminate.writes[number as usize].record.request;
        if self.execute(request).is_err() || self.store.revision() == before {
            return false;
        }
        let changes = self.store.changes(before + 1);
        let changes: BTreeSet<_> =
            changes.map(|it| (it.key, (!it.now.is_deletion()).then_some(&it.now.value))).collect();
        let causes_all = events.iter().all(|Event { kind, kv, .. }| {
            changes.contains(&(&kv.key, (*kind == EventType::Put).then_some(&kv.value)))
        });
        self.store.undo_to(before);
        causes_all
    }

    /// Tries write `number` as the next revision and rates its changes against the key timelines. Leaves
    /// the store unchanged.
    pub(in crate::linearizability) fn fit(&mut self, number: u32) -> Fit {
        let before = self.store.revision();
        let hole = before + 1;
        let request = &self.indeterminate.writes[number as usize].record.request;
        if self.execute(request).is_err() || self.store.revision() == before {
            return Fit::Wrong;
        }
        let mut needed: Option<Fit> = None;
        let mut worst = Fit::Free;
        let changes: Vec<Change<'_>> = self.store.changes(hole).collect();
        for (place, change) in changes.iter().enumerate() {
            if changes[place + 1..].iter().any(|later| later.key == change.key) {
                continue; // the transaction changes this key again, and only the last change matters
            }
            let fit = if change.now.is_deletion() {
                change.before.map_or(Fit::Free, |now| self.fit_delete(change.key, hole, now))
            } else {
                self.fit_put(change.key, hole, change.before)
            };
            match fit {
                Fit::Needed(_) => needed = Some(needed.map_or(fit, |other| other.min(fit))),
                _ => worst = worst.max(fit),
            }
        }
        self.store.undo_to(before);
        if worst >= Fit::Wrong { worst } else { needed.unwrap_or(worst) }
    }
}
