//! Groups interchangeable writes into equivalence classes, so that the search tries only one per class.
//!
//! An **unobserved put** is a simple put whose value no response shows at any unclaimed revision.
//! Unobserved puts of the same key differ only in call time, and a write that was called early enough
//! for one revision is early enough for all later ones. So two unobserved puts that are candidates for
//! the same revision can be swapped in any valid order.
//!
//! This does not apply if requests compare values or leases, or if the replay uses watch events or
//! serializable reads, which may reveal the value.

use super::Replay;
use crate::linearizability::indeterminate::Plain;

impl Replay<'_, '_> {
    pub(super) fn is_unobserved(&self, number: u32) -> bool {
        match self.indeterminate.writes[number as usize].plain() {
            Plain::Put { key, value } => self.answer_evidence.holes_with(key, value).is_empty(),
            Plain::Delete | Plain::No => false,
        }
    }

    /// Returns the equivalence class of write `number`. Writes in the same class are interchangeable.
    pub(super) fn kind(&self, number: u32) -> u32 {
        let own = &self.indeterminate.writes[number as usize];
        if self.indeterminate.reservations.of(number).is_some() {
            return number;
        }
        let Plain::Put { key, .. } = own.plain() else { return own.class };
        if self.watch_evidence.is_some()
            || self.answer_evidence.values_matter()
            || !self.is_unobserved(number)
        {
            return own.class;
        }
        let key = self.indeterminate.number(key).expect("the key of every put is indexed");
        let same = |other: &&u32| {
            let reserved = self.indeterminate.reservations.of(**other).is_some();
            let lease = self.indeterminate.writes[**other as usize].lease();
            !reserved && lease == own.lease() && self.is_unobserved(**other)
        };
        self.indeterminate.plain_puts(key).iter().find(same).copied().unwrap_or(own.class)
    }
}
