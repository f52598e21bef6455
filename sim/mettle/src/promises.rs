//! What a test says that its system promises, and how much of that its runs have used.

use std::collections::BTreeMap;

use mettle_workloads::{Assumption, Promises, Tolerated};
use serde::{Deserialize, Serialize};

use crate::models::Kind;

/// The names in a verdict of what [`Tolerated`] counts.
const COUNTERS: [&str; 5] =
    ["stale reads", "stale read lag ns", "lost writes", "lost write age ns", "repeated dequeues"];

/// The promises, as the test has written them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Promised {
    pub(crate) isolation: Option<String>,
    pub(crate) assume: Vec<String>,
    pub(crate) stale_reads_ns: Option<u64>,
    pub(crate) lost_writes_ns: Option<u64>,
}

impl Promised {
    pub(crate) fn is_default(&self) -> bool {
        *self == Promised::default()
    }

    /// Fails on an unknown name, and on a promise that this kind of model cannot have.
    pub(crate) fn parse(&self, kind: Kind) -> Result<Promises, String> {
        let mut promises = Promises {
            isolation: self.isolation.as_deref().map(str::parse).transpose()?,
            assumptions: self.assume.iter().map(|name| name.parse()).collect::<Result<_, _>>()?,
            stale_reads_ns: self.stale_reads_ns,
            lost_writes_ns: self.lost_writes_ns,
            ..Promises::default()
        };
        if let Some((promise, models)) = promises.misfits(kind.standard()).next() {
            return Err(format!("`{promise}` applies only to {models}"));
        }
        promises.assumptions.push(Assumption::EmptyStart);
        Ok(promises)
    }
}

/// Returns the counters of a verdict that are not zero.
pub(crate) fn counters(used: Tolerated) -> impl Iterator<Item = (String, u64)> {
    let values =
        [used.stale_reads, used.lag_ns, used.lost_writes, used.lost_age_ns, used.redeliveries];
    COUNTERS.map(str::to_owned).into_iter().zip(values).filter(|(_, value)| *value > 0)
}

/// Adds the counters of a verdict to `total`.
pub(crate) fn add(total: &mut Tolerated, counters: &BTreeMap<String, u64>) {
    let mut used = Tolerated::default();
    [used.stale_reads, used.lag_ns, used.lost_writes, used.lost_age_ns, used.redeliveries] =
        COUNTERS.map(|name| counters.get(name).copied().unwrap_or(0));
    total.add(used);
}

/// Returns the row of a verdict that says what the weaker promises have allowed, if anything.
pub(crate) fn row(allowed: Tolerated) -> Option<mettle_page::verdict::Row> {
    (allowed != Tolerated::default()).then(|| ("allowed", allowed.to_string()))
}
