//! What a system promises, and which missing writes that explains.

use crate::faults::Faults;
use crate::{Assumption, Level, Model, Moment};

/// What a system promises. The default is the strongest promise of each model.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Promises {
    /// The isolation level of transactions, if it is not `strict-serializable`.
    pub isolation: Option<Level>,
    /// What may be assumed about the versions of `rw-register`.
    pub assumptions: Vec<Assumption>,
    /// A read may miss the writes that were acknowledged this long before it began (ns).
    pub stale_reads_ns: Option<u64>,
    /// A crash may lose the writes that were acknowledged this long before it (ns).
    pub lost_writes_ns: Option<u64>,
    /// The sum of a bank's balances.
    pub total: Option<i64>,
    /// Whether a bank lets transfers overdraw their accounts.
    pub allows_negative_balances: bool,
}

impl Promises {
    /// Returns whether reads may be stale, or writes lost.
    pub fn are_weak(&self) -> bool {
        self.stale_reads_ns.or(self.lost_writes_ns).is_some()
    }

    /// Returns a promise that a model cannot have, and the models that can. `None` is any other model.
    pub fn misfit(&self, model: Option<Model>) -> Option<(&'static str, &'static str)> {
        let has_reads =
            matches!(model, Some(Model::Set | Model::Log | Model::Map | Model::Counter));
        let is_bank = model == Some(Model::Bank);
        if self.isolation.is_some() && !is_bank && !model.is_some_and(Model::is_transactional) {
            Some(("isolation", "list-append, rw-register and a bank"))
        } else if self.total.is_some() && !is_bank {
            Some(("total", "a bank"))
        } else if self.allows_negative_balances && !is_bank {
            Some(("negative-balances", "a bank"))
        } else if !self.assumptions.is_empty() && model != Some(Model::RwRegister) {
            Some(("assume", "rw-register"))
        } else if self.stale_reads_ns.is_some() && !has_reads {
            Some(("stale_reads", "a map, a log, a set and a counter"))
        } else if self.lost_writes_ns.is_some() && !has_reads && model != Some(Model::Queue) {
            Some(("lost_writes", "a map, a log, a set, a counter and a queue"))
        } else {
            None
        }
    }
}

/// The promises, with the crashes and the faults of one history.
#[derive(Clone, Copy)]
pub(crate) struct Tolerance<'a> {
    pub(crate) promises: &'a Promises,
    pub(crate) crashes: &'a [Moment],
    pub(crate) faults: &'a Faults,
}

impl Tolerance<'_> {
    /// Returns whether a read may lag this far behind.
    pub(crate) fn allows_lag(self, lag_ns: u64) -> bool {
        Some(lag_ns) <= self.promises.stale_reads_ns
    }

    /// Returns a write's age at the first crash between `since` and `until`, if that crash may have lost it (ns).
    pub(crate) fn loss(self, acknowledged: Moment, since: Moment, until: Moment) -> Option<u64> {
        let crash = self.crashes.get(self.crashes.partition_point(|crash| *crash < since))?;
        let age_ns = crash.ns.saturating_sub(acknowledged.ns);
        (*crash < until && Some(age_ns) <= self.promises.lost_writes_ns).then_some(age_ns)
    }
}
