//! Bundles a history, or one window of it, with the other inputs of the linearizability check.

use crate::budget::Budget;
use crate::history::History;
use crate::lease::{Ends, Leases};
use crate::linearizability::ops::Ops;
use crate::linearizability::{CheckedRange, Ordered, order};
use crate::model::Store;
use crate::streams::Streams;
use crate::verdict::Verdict;

/// The inputs of the search for a linearization.
#[derive(Clone, Copy)]
pub(crate) struct Case<'a> {
    pub(crate) history: &'a History,
    pub(crate) streams: &'a Streams<'a>,
    /// The range of revisions to check.
    pub(crate) range: &'a CheckedRange,
    /// The leases, if the records mention any.
    pub(crate) leases: Option<&'a Leases<'a>>,
    pub(crate) budget: Budget,
}

impl Case<'_> {
    /// Returns the lease expiries that may have happened, given the initial `store`. If `tolerance_ns`
    /// is `None`, a lease may expire at any time.
    pub(crate) fn ends(&self, store: &Store, tolerance_ns: Option<u64>) -> Ends {
        let Some(leases) = self.leases else { return Ends::default() };
        Ends::new(leases, self.history, store, self.range, tolerance_ns)
    }

    /// Classifies the operations and lease expiries. Fails if a response has no revision or two
    /// writes claim the same revision.
    pub(crate) fn ops<'b>(&'b self, ends: &'b Ends) -> Result<Ops<'b>, Verdict> {
        match self.leases {
            Some(leases) => ends.ops(leases, self.history, self.range),
            None => Ops::new(self.history, &[], self.range),
        }
    }

    /// Searches for a linearization of `ops`, starting from `store`.
    pub(crate) fn order(&self, ops: &Ops<'_>, store: Store) -> Ordered {
        order(ops, self.streams, store, self.range, self.budget)
    }
}
