//! Checks that no member reports a problem with a peer before the first fault of a run.
//!
//! Members recover from such problems, for example by reopening the stream, so clients rarely notice a false alarm.

use mettle_excuses::table;
use mettle_scenarios::checks;
use mettle_scenarios::probes;

use crate::check::{Check, Context, Event, register};
use crate::model::Impairment;
use crate::violation::{MaybeViolation, report_if};

/// Probes that a member can reach only because of a fault.
pub(super) const ALARMS: [&str; 5] = [
    "peer stream silent",
    "command damaged between members",
    "message of an earlier life refused",
    "peer with another disk refused",
    "peer asks to be taken in anew",
];

#[derive(Debug, Default)]
struct FaultFreePeriod {
    /// Whether the check has reported an alarm, or does not apply.
    is_over: bool,
}

register!(FaultFreePeriod, Run, rank = 290);

impl Check for FaultFreePeriod {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Probe(probe) = event else { return None };
        if !self.is_over && 4 * at.settings.latency_ns >= at.settings.election_ns {
            let why =
                "false alarms about peers, because at this latency a healthy one can seem silent";
            at.model.not_checked(why.to_owned());
            self.is_over = true;
        }
        let faults = &[Impairment::Targeted];
        // Each probe before the first fault exercises this check.
        at.cases.add(checks::NO_FALSE_ALARM, !self.is_over && !at.model.is_any_impaired(faults, 0));
        let is_false = !self.is_over
            && ALARMS.contains(&probe)
            && !at.excuses(&table::PEER_ALARM, faults, checks::NO_FALSE_ALARM);
        report_if(is_false, checks::NO_FALSE_ALARM, || {
            self.is_over = true;
            let member = at.member;
            let probe = probes::name(probe);
            format!("{member} reached the probe \"{probe}\" before any fault was injected")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, M2};

    #[test]
    fn an_alarm_needs_an_earlier_fault() {
        let outcome = |fault_ns| {
            let mut run = Fixture { now_ns: 10, ..Fixture::of::<FaultFreePeriod>() };
            run.rules.settings.election_ns = 1;
            run.rules.model.impair(M2, Impairment::Targeted, fault_ns);
            let found = run.check([Event::Probe(ALARMS[0])]);
            (found.len(), run.rules.model.excuses().of(&table::PEER_ALARM))
        };
        assert_eq!([outcome(10), outcome(11)], [(0, 1), (1, 0)]);
    }
}
