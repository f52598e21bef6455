//! Collects the compactions that may have removed revisions that a watcher needed.

use crate::history::{Outcome, Record, Request};

/// A compaction that succeeded or whose outcome is unknown.
#[derive(Clone, Copy, Debug)]
pub(super) struct Compaction<'a> {
    pub(super) record: &'a Record,
    pub(super) revision: i64,
}

/// Returns all compactions that did not definitely fail.
pub(super) fn compactions(records: &[Record]) -> Vec<Compaction<'_>> {
    let asked = records.iter().filter(|record| record.outcome != Outcome::Fail);
    asked
        .filter_map(|record| match &record.request {
            Request::Compact(compact) => Some(Compaction { record, revision: compact.revision }),
            _ => None,
        })
        .collect()
}
