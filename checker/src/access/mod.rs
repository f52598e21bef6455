//! Checks authorization, locks and elections against what clients saw.
//!
//! The workload divides the keys into numbered *slots*, and grants permissions on whole slots. It records every change
//! to the auth policy, every request that was allowed or denied, and every acquisition of a lock.

mod locks;
mod permissions;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use locks::{FencedWrite, Tenure};
pub use permissions::{
    Attempt, Change, LOCK_SLOT, NO_PASSWORD, Need, READ, Setting, WRITE, slot_range,
};

use crate::verdict::{Check, Figures, Report, Verdict};

/// Check name: a request is allowed only if its user may have had the required permissions at the time.
pub const ALLOWED: &str = "auth.allowed";
/// Check name: a request is denied only if its user may have lacked a required permission at the time.
pub const DENIED: &str = "auth.denied";
/// Check name: a lock has one holder at a time, in the order of their keys' create revisions.
pub const EXCLUSIVE: &str = "lock.exclusive";
/// Check name: a contender whose lease has ended does not acquire the lock.
pub const LEASE_ALIVE: &str = "lock.lease_alive";
/// Check name: an election never reports a leader that has already been replaced.
pub const LEADER_ORDER: &str = "lock.leader_order";

/// The auth, lock and election operations that the clients of a run recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessHistory {
    /// The changes to the policy that may have taken effect.
    pub changes: Vec<Change>,
    /// The requests that were allowed or denied.
    pub attempts: Vec<Attempt>,
    /// The successful `Lock` and `Campaign` calls, all for one name.
    pub tenures: Vec<Tenure>,
    /// The call time (ns) of each `Leader` call, and the create revision that it returned.
    pub leaders: Vec<(u64, i64)>,
    /// The create revisions that each `Observe` stream delivered, in order.
    pub observed: Vec<Vec<i64>>,
}

impl AccessHistory {
    /// Returns the number of operations with a definite result.
    pub fn operations(&self) -> u64 {
        (self.attempts.len() + self.tenures.len() + self.leaders.len()) as u64
    }
}

/// Returns a report without checks, for a run that has no other history.
pub(crate) fn empty_report() -> Report {
    Report {
        verdict: Verdict::Legal,
        checks: Vec::new(),
        figures: Figures::default(),
        placed: Vec::new(),
    }
}

/// Adds all five checks to `report`. For each broken one, returns when the offending response arrived (ns), if known.
pub fn check(history: &AccessHistory, report: &mut Report) -> BTreeMap<&'static str, u64> {
    let mut broken_at_ns = BTreeMap::new();
    for (name, cases) in permissions::cases(history).into_iter().chain(locks::cases(history)) {
        let (examined, mut verdict) = (cases.len() as u64, Verdict::Legal);
        if let Some(AccessViolation { at_ns, reason }) = cases.into_iter().flatten().next() {
            broken_at_ns.extend(at_ns.map(|at_ns| (name, at_ns)));
            verdict = Verdict::broken(name, reason, Vec::new());
            if !matches!(report.verdict, Verdict::Broken(_)) {
                report.verdict = verdict.clone();
            }
        }
        report.checks.push(Check { name, verdict, examined });
    }
    broken_at_ns
}

/// A check's name, and the result of each case that it examined.
type Cases = (&'static str, Vec<Option<AccessViolation>>);

struct AccessViolation {
    at_ns: Option<u64>,
    reason: String,
}

impl AccessViolation {
    fn at(at_ns: u64, reason: Option<String>) -> Option<AccessViolation> {
        Some(AccessViolation { at_ns: Some(at_ns), reason: reason? })
    }
}
