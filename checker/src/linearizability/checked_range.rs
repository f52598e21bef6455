//! The range of revisions to check, plus the state that follow mode carries over from earlier windows.

use std::collections::BTreeMap;

use super::follow_support::ambiguity::AmbiguousRevision;

/// The inclusive range of slots (positions in the order) in which a compaction or an error may fall. Both bounds are
/// odd, because even slots belong to writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) low: i64,
    pub(crate) high: i64,
}

/// The revisions that are checked together: a whole history, or one window in follow mode.
#[derive(Clone, Debug)]
pub(crate) struct CheckedRange {
    /// The revision of the store before the first operation.
    pub(crate) base: i64,
    /// The last revision of the range, if the history continues after it.
    pub(crate) until: Option<i64>,
    /// A time by which the store had definitely reached the last revision.
    pub(crate) seen_ns: u64,
    /// Slot bounds that earlier windows computed for compactions and errors, by record id.
    pub(crate) unplaced: BTreeMap<u64, Bounds>,
    /// For each fault-free period, by record id: the highest revision observed before it began.
    pub(crate) quiet: BTreeMap<u64, i64>,
    /// Revisions of earlier windows that more than one write could have produced.
    pub(crate) ambiguities: Vec<AmbiguousRevision>,
}

impl CheckedRange {
    /// Returns the range for a whole history whose store starts at revision `base`.
    pub(crate) fn whole(base: i64) -> Self {
        let (unplaced, quiet) = (BTreeMap::new(), BTreeMap::new());
        CheckedRange {
            base,
            until: None,
            seen_ns: u64::MAX,
            unplaced,
            quiet,
            ambiguities: Vec::new(),
        }
    }
}
