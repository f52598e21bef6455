//! Checks that no member reports a problem with a peer before the first fault of a run.
//!
//! Members recover from such problems, for example by reopening the stream, so clients rarely notice a false alarm.

#[cfg(madsim)]
use mettle_scenarios::Plan;
use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;

use super::durable::MaybeViolation;
use crate::member::Member;

/// Probes that a member can reach only because of a fault.
const ALARMS: [&str; 5] = [
    "peer stream silent",
    "command damaged between members",
    "message of an earlier life refused",
    "peer with another disk refused",
    "peer asks to be taken in anew",
];

/// The time before the first fault.
#[derive(Debug, Default)]
pub(super) struct FaultFreePeriod {
    /// The end of the fault-free period (ns). 0 if latency alone can make a peer seem silent, or after a violation.
    until_ns: u64,
    /// Counts the probes reached before the first fault, each of which exercises this check.
    pub(super) cases: Cases,
}

impl FaultFreePeriod {
    /// Derives the fault-free period from a plan. No fault starts early, and directed tests start after the workload.
    #[cfg(madsim)]
    pub(super) fn of(plan: &Plan) -> FaultFreePeriod {
        let latency = plan.network.latency;
        let latency_ns = latency.base_ns + latency.jitter_ns + latency.tail_ns;
        let is_fast = 4 * latency_ns < plan.cluster.election_ms * 1_000_000;
        let first_ns = plan.faults.iter().map(|it| it.at_ns).fold(plan.duration_ns, u64::min);
        FaultFreePeriod { until_ns: if is_fast { first_ns } else { 0 }, cases: Cases::default() }
    }

    /// Checks a probe that a member has reached.
    pub(super) fn reached(&mut self, now_ns: u64, member: Member, probe: &str) -> MaybeViolation {
        self.cases.add(checks::NO_FALSE_ALARM, now_ns < self.until_ns);
        if now_ns >= self.until_ns || !ALARMS.contains(&probe) {
            return None;
        }
        self.until_ns = 0;
        Some((
            checks::NO_FALSE_ALARM,
            format!("{member} reached the probe \"{probe}\" before any fault was injected"),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_before_the_first_fault_is_reported_once() {
        let (m1, mut calm) =
            (Member::new(1), FaultFreePeriod { until_ns: 10, cases: Cases::default() });
        assert_eq!(calm.reached(10, m1, ALARMS[0]), None, "a fault may have begun");
        assert_eq!(calm.reached(9, m1, "learner promoted by itself"), None);
        assert!(calm.reached(9, m1, ALARMS[0]).is_some());
        assert_eq!(calm.reached(9, m1, ALARMS[1]), None);
        assert_eq!(calm.cases.counts().collect::<Vec<_>>(), [(checks::NO_FALSE_ALARM, 2)]);
    }

    #[test]
    fn alarms_are_probes_of_the_server() {
        assert!(ALARMS.into_iter().all(mettle_server::probe::is_known));
    }
}
