//! Rejects a complete order in which some lease id has no valid timeline.

use std::collections::BTreeSet;

use super::Replay;
use crate::history::Request;
use crate::linearizability::lease_order::filled;
use crate::model::Span;

impl Replay<'_, '_> {
    /// Returns the conflict set of the first lease without a timeline, if this replay checks timelines.
    pub(super) fn check_timelines(&mut self) -> Result<(), BTreeSet<usize>> {
        let Some((scope, clock)) = self.leases else { return Ok(()) };
        let points = &self.choice_points;
        let chosen = points.iter().filter_map(|point| Some((point.hole, point.chosen?)));
        let filled = filled(self.indeterminate, chosen);
        self.steps += (self.top - self.ops.base) as u64;
        let Err(conflict) = scope.check(&self.store, clock, &filled, &mut self.steps) else {
            return Ok(());
        };
        let mut found = BTreeSet::new();
        for revision in &conflict.writes {
            let Ok(own) = points.binary_search_by_key(revision, |point| point.hole) else {
                continue;
            };
            found.insert(own);
            let write =
                points[own].chosen.map(|number| &self.indeterminate.writes[number as usize]);
            // The end of a lease is one, whichever keys it deletes.
            if let Some(write) =
                write.filter(|it| !matches!(it.record.request, Request::LeaseRevoke(_)))
            {
                found.extend(self.conflict_set(&write.depends, revision - 1, own));
            }
        }
        let keys: Vec<Span> = self.store.ever_attached(conflict.id).map(Span::one).collect();
        for revisions in &conflict.attached {
            let before = points.partition_point(|point| point.hole <= *revisions.end());
            found.extend(self.conflict_set(&keys, *revisions.start(), before));
        }
        Err(found)
    }
}
