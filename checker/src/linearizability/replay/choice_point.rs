//! A choice point of the backtracking search: an unclaimed revision, its candidate writes, and why some failed.

use std::collections::BTreeSet;

use crate::model::Span;

/// An unclaimed revision and the indeterminate writes (by index) that may have produced it.
#[derive(Debug)]
pub(in crate::linearizability) struct ChoicePoint {
    pub(in crate::linearizability) hole: i64,
    /// The candidates, most likely first.
    pub(in crate::linearizability) pool: Vec<u32>,
    pub(in crate::linearizability) next: usize,
    pub(in crate::linearizability) chosen: Option<u32>,
    /// Whether a response or event narrowed down the candidates. Otherwise every write that was called
    /// early enough is a candidate.
    pub(in crate::linearizability) narrowed: bool,
    /// Whether a candidate represents other writes that no response can distinguish from it.
    pub(in crate::linearizability) stands_for_others: bool,
    /// The earlier choice points that contributed to the failures so far (the conflict set).
    pub(super) conflicts: BTreeSet<usize>,
    /// The equivalence classes of the candidates tried so far.
    pub(super) tried: BTreeSet<u32>,
    /// The keys whose prior state made candidates fail. Their conflict set is computed only once no
    /// candidate is left.
    pub(super) rests_on: Vec<Span>,
    /// Candidates ruled out by the prior state. The flag is true if the keys that the write changes
    /// contributed, and false if only the keys that it depends on did.
    pub(super) unfit: Vec<(u32, bool)>,
    /// Indexes of the keys whose simple puts or deletes were ruled out by the prior state.
    pub(super) unfit_keys: Vec<u32>,
    /// Indexes of the required puts and deletes (`Demand::jobs`) that the chosen write accounts for.
    pub(super) fulfilled: Vec<u32>,
}

impl ChoicePoint {
    /// Estimates the memory used, in bytes. Assumes that each candidate is in both `pool` and `tried`,
    /// and that sets are half empty.
    pub(super) fn bytes(&self) -> u64 {
        const FIXED: usize = 2 * size_of::<ChoicePoint>();
        const SPAN: usize = 2 * size_of::<Span>();
        let unfit = self.unfit.capacity() * 8 + self.unfit_keys.capacity() * 4;
        let listed = self.pool.capacity() * 20 + self.conflicts.len() * 24 + unfit;
        (FIXED + listed + self.rests_on.len() * SPAN) as u64
    }

    pub(super) fn new(hole: i64, pool: Vec<u32>, narrowed: bool) -> Self {
        ChoicePoint {
            hole,
            pool,
            next: 0,
            chosen: None,
            narrowed,
            stands_for_others: false,
            conflicts: BTreeSet::new(),
            tried: BTreeSet::new(),
            rests_on: Vec::new(),
            unfit: Vec::new(),
            unfit_keys: Vec::new(),
            fulfilled: Vec::new(),
        }
    }
}
