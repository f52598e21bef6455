//! Checks that a member takes its disk for full only if it was. No client may be writing when it is mistaken.

use mettle_excuses::table;
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::model::Impairment;
use crate::violation::{MaybeViolation, report_if};

#[derive(Debug, Default)]
struct FullDisk;

register!(FullDisk, Run, rank = 330);

impl Check for FullDisk {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Probe("disk full, ballast given up" | "disk has space again") = event else {
            return None;
        };
        at.cases.add(checks::FULL_DISK, true);
        let was_full = at.excuses(&table::FULL_DISK, &[Impairment::NoSpace], checks::FULL_DISK);
        report_if(!was_full, checks::FULL_DISK, || {
            format!("{} took its disk for full, although it never was", at.member)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, M1, M2};

    #[test]
    fn only_a_disk_that_was_full_has_space_again() {
        let (mut run, events) = (Fixture::of::<FullDisk>(), [Event::Probe("disk has space again")]);
        run.rules.model.impair(M2, Impairment::NoSpace, 0);
        assert_eq!(run.check(events), [checks::FULL_DISK]);
        run.rules.model.impair(M1, Impairment::NoSpace, 0);
        assert!(run.check(events).is_empty());
        assert_eq!(run.rules.model.excuses().of(&table::FULL_DISK), 1);
    }
}
