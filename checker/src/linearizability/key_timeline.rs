//! A key's timeline: everything that responses reveal about the key across revisions.

use crate::history::KeyValue;

/// A version of a key that was written at revision `written` and was still current at revision `until`.
#[derive(Clone, Copy, Debug)]
pub(super) struct ObservedVersion<'a> {
    pub(super) written: i64,
    pub(super) until: i64,
    pub(super) version: i64,
    pub(super) create: i64,
    pub(super) kv: &'a KeyValue,
    /// Whether the response includes the value.
    pub(super) full: bool,
}

/// Everything that responses reveal about one key.
#[derive(Debug, Default)]
pub(crate) struct KeyTimeline<'a> {
    /// Observed versions, sorted by `written`, then by `until`.
    pub(super) seen: Vec<ObservedVersion<'a>>,
    /// Revisions at which the key did not exist.
    pub(super) absent: Vec<i64>,
    /// Revisions at which the key existed but its version is unknown.
    pub(super) there: Vec<i64>,
    /// Revisions of acknowledged puts.
    pub(super) puts: Vec<i64>,
    /// Revisions of acknowledged requests that could have deleted the key, and of observed deletions.
    pub(super) deletes: Vec<i64>,
    /// Indeterminate writes that could delete the key, in call order.
    pub(super) deleters: Vec<u32>,
    /// Whether a single indeterminate write could both delete and put the key.
    pub(super) replaceable: bool,
    /// Puts that indeterminate writes must have made. Their revision ranges do not overlap.
    put_needs: Vec<Need>,
    /// Deletes that indeterminate writes must have made.
    deletion_needs: Vec<Need>,
}

/// A constraint derived from responses: `count` indeterminate writes put (or deleted) the key in the
/// revision range `(after, by]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Need {
    pub(crate) after: i64,
    pub(crate) by: i64,
    pub(crate) count: i64,
}

/// Whether a key existed at a revision.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mark {
    Absent,
    /// The key was created at this revision. `count` has already counted the put that created it.
    Born,
    There,
}

impl KeyTimeline<'_> {
    /// Derives the puts and deletes that indeterminate writes must have made. Call this once all
    /// observations are added. Changes up to revision `base` predate the history and are ignored.
    pub(super) fn finish(&mut self, base: i64, counted: bool) {
        self.seen.sort_by_key(|observed| (observed.written, observed.until));
        for list in [&mut self.absent, &mut self.there, &mut self.puts, &mut self.deletes] {
            list.sort_unstable();
        }
        if counted {
            self.count(base);
            self.count_existence_changes(base);
            self.put_needs.sort_by_key(|need| need.after);
        }
    }

    /// Counts the unacknowledged puts between two observed versions with the same `create_revision`:
    /// the difference in `version` minus the acknowledged puts.
    fn count(&mut self, base: i64) {
        let mut last: Option<ObservedVersion<'_>> = None;
        for observed in &self.seen {
            let born = ObservedVersion {
                written: observed.create,
                until: observed.create,
                version: 1,
                ..*observed
            };
            let before = match last {
                Some(last) if last.create == observed.create => last,
                // Creating the key accounts for one put.
                _ => {
                    if observed.create > base && self.puts.binary_search(&observed.create).is_err()
                    {
                        let (after, by) = (observed.create - 1, observed.create);
                        self.put_needs.push(Need { after, by, count: 1 });
                    }
                    born
                }
            };
            let after = before.written.max(before.until);
            if after >= base && observed.written > before.written {
                let put = |revision: i64| self.puts.partition_point(|put| *put <= revision) as i64;
                let known = put(observed.written) - put(before.written);
                let count = observed.version.saturating_sub(before.version).saturating_sub(known);
                if count > 0 {
                    self.put_needs.push(Need { after, by: observed.written, count });
                }
            }
            last = Some(*observed);
        }
    }

    /// Derives the writes implied by changes in existence: a key that disappears was deleted, and a key
    /// that reappears was put.
    fn count_existence_changes(&mut self, base: i64) {
        let mut marks: Vec<(i64, Mark)> = Vec::new();
        for observed in &self.seen {
            if !self.replaced_at(observed.create) {
                marks.push((observed.create.saturating_sub(1), Mark::Absent));
            }
            marks.push((observed.create, Mark::Born));
            marks.push((observed.until, Mark::There));
        }
        marks.extend(self.absent.iter().map(|at| (*at, Mark::Absent)));
        marks.extend(self.there.iter().map(|at| (*at, Mark::There)));
        marks.extend(self.puts.iter().map(|at| (*at, Mark::There)));
        // A transaction may return a key and then delete it in the same revision.
        let lasts =
            |at: i64, mark| mark == Mark::Absent || self.deletes.binary_search(&at).is_err();
        marks.retain(|(at, mark)| *at >= base && lasts(*at, *mark));
        marks.sort_unstable();
        for pair in marks.windows(2) {
            let ((after, before), (by, then)) = (pair[0], pair[1]);
            if by <= after {
                continue;
            }
            let within = |list: &[i64]| {
                let from = list.partition_point(|at| *at <= after);
                list.get(from).is_some_and(|at| *at <= by)
            };
            let need = Need { after, by, count: 1 };
            match (before, then) {
                (Mark::There | Mark::Born, Mark::Absent) if !within(&self.deletes) => {
                    self.deletion_needs.push(need);
                }
                (Mark::Absent, Mark::There) if !within(&self.puts) => self.put_needs.push(need),
                _ => {}
            }
        }
    }

    /// Returns whether revision `create` may be a transaction that deleted the key and then recreated it.
    fn replaced_at(&self, create: i64) -> bool {
        self.deletes.binary_search(&create).is_ok()
            || self.replaceable && self.puts.binary_search(&create).is_err()
    }

    /// Returns the last revision at which the key can have been deleted before its creation at `create`.
    pub(super) fn gone_before(&self, create: i64) -> i64 {
        if self.replaced_at(create) { create } else { create.saturating_sub(1) }
    }

    /// Returns the required puts whose revision range starts at or after `hole`.
    pub(super) fn put_needs(&self, hole: i64) -> &[Need] {
        &self.put_needs[self.put_needs.partition_point(|need| need.after < hole)..]
    }

    /// Returns the required deletes whose revision range starts at or after `hole`.
    pub(super) fn deletion_needs(&self, hole: i64) -> &[Need] {
        &self.deletion_needs[self.deletion_needs.partition_point(|need| need.after < hole)..]
    }

    /// Returns whether a response proves that the key did not change at revision `hole`.
    pub(super) fn unchanged_at(&self, hole: i64) -> bool {
        let before = self.seen.partition_point(|observed| observed.written < hole);
        // Observations of the same version are adjacent, with the highest `until` last. Older versions
        // need no check: if one outlived a newer version, no valid order would exist.
        before > 0 && self.seen[before - 1].until >= hole
    }
}
