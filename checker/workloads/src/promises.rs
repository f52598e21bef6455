//! What a system promises, and which missing writes that explains.

use crate::faults::Faults;
use crate::{Assumption, Level, Model, Moment};

/// What a system promises. The default is the strongest promise of each model.
#[derive(Clone, Debug, Default)]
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
    /// Completes "the operations are …" for a history of a model that has passed.
    pub fn claim(&self, model: Model) -> String {
        let rule = match model {
            Model::ListAppend | Model::RwRegister => {
                return self.isolation.unwrap_or_default().to_string();
            }
            Model::Set => "a set: no element was lost or invented",
            Model::Log => "a log: no entry was lost, repeated or reordered",
            Model::Map => "a map: no write was lost or invented",
            Model::Counter => "a counter: each read was within its bounds",
            Model::Bank => "a bank: each read had balances that the transfers explain",
            Model::Queue => "a queue: no element was lost or invented",
            Model::Lock => "a lock: each holder got a higher fencing token",
            Model::Kafka => "logs with offsets: no record was lost, repeated or skipped",
        };
        let is_weak = self.stale_reads_ns.or(self.lost_writes_ns).is_some();
        format!(
            "right for {rule}{}",
            if is_weak { ", beyond what its weaker promises allow" } else { "" }
        )
    }

    /// Returns whether reads may be stale, or writes lost.
    pub fn are_weak(&self) -> bool {
        self.stale_reads_ns.or(self.lost_writes_ns).is_some()
    }

    /// Returns each promise that a model cannot have, and the models that can. `None` is any other model.
    pub fn misfits(
        &self,
        model: Option<Model>,
    ) -> impl Iterator<Item = (&'static str, &'static str)> + use<> {
        let has_reads =
            matches!(model, Some(Model::Set | Model::Log | Model::Map | Model::Counter));
        let is_bank = model == Some(Model::Bank);
        let has_levels = is_bank || model.is_some_and(Model::is_transactional);
        let may_lose = has_reads || model == Some(Model::Queue);
        let all = [
            (
                self.isolation.is_some() && !has_levels,
                "isolation",
                "list-append, rw-register and a bank",
            ),
            (self.total.is_some() && !is_bank, "total", "a bank"),
            (self.allows_negative_balances && !is_bank, "negative-balances", "a bank"),
            (
                !self.assumptions.is_empty() && model != Some(Model::RwRegister),
                "assume",
                "rw-register",
            ),
            (
                self.stale_reads_ns.is_some() && !has_reads,
                "stale_reads",
                "a map, a log, a set and a counter",
            ),
            (
                self.lost_writes_ns.is_some() && !may_lose,
                "lost_writes",
                "a map, a log, a set, a counter and a queue",
            ),
        ];
        all.into_iter().filter_map(|(is_misfit, name, models)| is_misfit.then_some((name, models)))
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
