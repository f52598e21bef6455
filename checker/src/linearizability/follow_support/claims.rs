//! Tracks which indeterminate writes the search has used, and which are reserved because they may have
//! taken effect in an earlier window.

use std::collections::BTreeSet;

use super::ambiguity::Writer;
use crate::linearizability::replay::Replay;

impl Replay<'_, '_> {
    /// Returns whether write `number` is unavailable: a choice point uses it, or an ambiguous revision
    /// of an earlier window has no other writer left. Adds the responsible choice points to `by`.
    pub(in crate::linearizability) fn is_taken(
        &self,
        number: u32,
        by: &mut BTreeSet<usize>,
    ) -> bool {
        if let Some(point) = self.used[number as usize] {
            by.insert(point);
            return true;
        }
        let reservations = &self.indeterminate.reservations;
        let Some(writer) = reservations.of(number) else { return false };
        let claimed = |other: Writer| self.claims.iter().any(|(claim, _)| *claim == other);
        if claimed(writer) || reservations.is_satisfiable_without(writer, claimed) {
            return false;
        }
        by.extend(self.claims.iter().map(|(_, point)| *point));
        true
    }

    /// Marks write `number` as used by choice point `point`.
    pub(in crate::linearizability) fn take(&mut self, number: u32, point: usize) {
        self.used[number as usize] = Some(point);
        self.claims
            .extend(self.indeterminate.reservations.of(number).map(|writer| (writer, point)));
    }

    /// Undoes `take`.
    pub(in crate::linearizability) fn release_write(&mut self, number: u32, point: usize) {
        self.used[number as usize] = None;
        self.claims.retain(|(_, other)| *other != point);
    }
}
