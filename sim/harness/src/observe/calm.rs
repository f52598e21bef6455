//! Before the first fault of a run nothing is wrong between members, so no member may find anything wrong.
//!
//! Members mend what they find: a stream that was ended is made anew. So clients seldom notice a false finding.

#[cfg(madsim)]
use mettle_scenarios::Plan;
use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;

use super::durable::Broken;
use crate::member::Member;

/// The probes that only a fault explains.
const FINDINGS: [&str; 5] = [
    "peer stream silent",
    "command damaged between members",
    "message of an earlier life refused",
    "peer with another disk refused",
    "peer asks to be taken in anew",
];

/// The time before the first fault.
#[derive(Debug, Default)]
pub(super) struct Calm {
    /// The end of that time (ns). 0 where the network alone may keep a peer silent, and once the rule is broken.
    until_ns: u64,
    /// The probes that members have reached in that time.
    pub(super) cases: Cases,
}

impl Calm {
    /// For the members of a plan. No fault begins before its time, and trials begin after the traffic.
    #[cfg(madsim)]
    pub(super) fn of(plan: &Plan) -> Calm {
        let latency = plan.network.latency;
        let way_ns = latency.base_ns + latency.jitter_ns + latency.tail_ns;
        let is_fast = 4 * way_ns < plan.cluster.election_ms * 1_000_000;
        let first_ns = plan.faults.iter().map(|it| it.at_ns).fold(plan.duration_ns, u64::min);
        Calm { until_ns: if is_fast { first_ns } else { 0 }, cases: Cases::default() }
    }

    /// A member has reached a probe.
    pub(super) fn reached(&mut self, now_ns: u64, member: Member, probe: &str) -> Broken {
        self.cases.add(checks::NO_FALSE_ALARM, now_ns < self.until_ns);
        if now_ns >= self.until_ns || !FINDINGS.contains(&probe) {
            return None;
        }
        self.until_ns = 0;
        Some((checks::NO_FALSE_ALARM, format!("{member} says \"{probe}\", and no fault has begun")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_before_the_first_fault_breaks_the_rule_once() {
        let (m1, mut calm) = (Member::new(1), Calm { until_ns: 10, cases: Cases::default() });
        assert_eq!(calm.reached(10, m1, FINDINGS[0]), None, "a fault may have begun");
        assert_eq!(calm.reached(9, m1, "learner promoted by itself"), None);
        assert!(calm.reached(9, m1, FINDINGS[0]).is_some());
        assert_eq!(calm.reached(9, m1, FINDINGS[1]), None);
        assert_eq!(calm.cases.counts().collect::<Vec<_>>(), [(checks::NO_FALSE_ALARM, 2)]);
    }

    #[test]
    fn findings_are_probes_of_the_server() {
        assert!(FINDINGS.into_iter().all(mettle_server::probe::is_known));
    }
}
