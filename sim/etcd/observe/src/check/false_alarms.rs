//! Checks that no member reports a problem with a peer that no fault can have caused.
//!
//! Members recover from such problems, for example by reopening the stream, so clients rarely notice a false alarm.

use mettle_excuses::table;
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::model::Impairment::{
    ChangingMembership, CorruptLink, Damaged, Displaced, FaultyDisk, Targeted,
};
use crate::violation::{MaybeViolation, report_if};

/// Probes that a member can reach only because of a fault.
pub(super) const ALARMS: [&str; 5] = [
    "peer stream silent",
    "command damaged between members",
    "message of an earlier incarnation refused",
    "peer with another disk refused",
    "peer asks to rejoin",
];

/// For how many election timeouts after a fault a peer may still notice it.
const LATE_TIMEOUTS: u64 = 20;

#[derive(Debug, Default)]
struct FalseAlarms {
    /// Whether the check has reported an alarm, or does not apply.
    is_over: bool,
}

register!(FalseAlarms, Run, rank = 290);

impl Check for FalseAlarms {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Probe(probe) = event else { return None };
        if !self.is_over && 4 * at.settings.latency_ns >= at.settings.election_ns {
            let why =
                "false alarms about peers, because at this latency a healthy one can seem silent";
            at.model.not_checked(why.to_owned());
            self.is_over = true;
        }
        if self.is_over {
            return None;
        }
        // Each probe before the first fault exercises this check.
        let is_alarm = ALARMS.contains(&probe);
        at.cases.add(checks::NO_FALSE_ALARM, is_alarm || !at.model.is_any_impaired(&[Targeted], 0));
        let probe = is_alarm.then_some(probe)?;
        report_if(!is_excused(probe, at), checks::NO_FALSE_ALARM, || {
            self.is_over = true;
            format!(
                "{} reached the probe \"{probe}\", and no fault can have caused that",
                at.member
            )
        })
    }
}

fn is_excused(probe: &str, at: &Context<'_>) -> bool {
    let recently = at.now_ns.saturating_sub(LATE_TIMEOUTS * at.settings.election_ns)..=at.now_ns;
    let disks = [FaultyDisk, Damaged, Displaced, ChangingMembership];
    at.model.excuses_rule(&table::PEER_ALARM, &[Targeted], (at.member, recently), probe)
        || at.excuses(&table::CORRUPT_LINK, &[CorruptLink], probe)
        || at.excuses(&table::CHANGED_DISK, &disks, probe)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, M2};

    #[test]
    fn an_alarm_needs_a_fault_of_its_kind() {
        let outcome = |fault, end_ns, alarm: usize| {
            let mut run = Fixture { now_ns: 100, ..Fixture::of::<FalseAlarms>() };
            run.rules.settings.election_ns = 1;
            run.rules.model.impair(M2, fault, 0);
            run.rules.model.restore(M2, fault, end_ns);
            let found = run.check([Event::Probe(ALARMS[alarm])]);
            let excuses = [table::PEER_ALARM, table::CORRUPT_LINK, table::CHANGED_DISK];
            let used = excuses.into_iter().find(|it| run.rules.model.excuses().of(it) == 1);
            assert_eq!(found.is_empty(), used.is_some());
            used.map(|it| it.name)
        };
        assert_eq!([81, 80].map(|end_ns| outcome(Targeted, end_ns, 0)), [Some("peer_alarm"), None]);
        assert_eq!([1, 4].map(|alarm| outcome(Targeted, 90, alarm)), [None, None]);
        assert_eq!(
            [1, 4].map(|alarm| outcome(CorruptLink, 1, alarm)),
            [Some("corrupt_link"), None]
        );
        assert_eq!([1, 4].map(|alarm| outcome(Damaged, 1, alarm)), [None, Some("changed_disk")]);
    }
}
