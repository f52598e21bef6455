//! Checks that a member takes its disk for full only if it was. No client may be writing when it is mistaken.

use std::collections::BTreeMap;

use mettle_excuses::table;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::model::Impairment;
use crate::violation::{MaybeViolation, report_if};

const HAS_SPACE: &str = "disk has space again";

/// When each member last found space (ns).
#[derive(Debug, Default)]
struct FullDisk(BTreeMap<Member, u64>);

register!(FullDisk, Run, rank = 330);

impl Check for FullDisk {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Probe(probe @ ("disk full, ballast released" | HAS_SPACE)) = event else {
            return None;
        };
        at.cases.add(checks::FULL_DISK, true);
        // Another task's write may have failed just before that.
        let since_ns =
            self.0.get(&at.member).map_or(0, |ns| ns.saturating_sub(at.settings.election_ns));
        let (kinds, time) = ([Impairment::NoSpace], since_ns..=at.now_ns);
        let was_full =
            at.model.excuses_rule(&table::FULL_DISK, &kinds, (at.member, time), checks::FULL_DISK);
        if probe == HAS_SPACE {
            self.0.insert(at.member, at.now_ns);
        }
        report_if(!was_full, checks::FULL_DISK, || {
            format!("{} took its disk for full, although it had space", at.member)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, M1, M2};

    #[test]
    fn only_a_disk_that_was_full_has_space_again() {
        let (mut run, events) = (Fixture::of::<FullDisk>(), [Event::Probe(HAS_SPACE)]);
        run.rules.model.impair(M2, Impairment::NoSpace, 0);
        assert_eq!(run.check(events), [checks::FULL_DISK]);
        run.rules.model.impair(M1, Impairment::NoSpace, 0);
        run.rules.model.restore(M1, Impairment::NoSpace, 1);
        run.now_ns = run.rules.settings.election_ns + 1;
        assert!(run.check(events).is_empty());
        assert_eq!(run.check(events), [checks::FULL_DISK], "it had found space");
        assert_eq!(run.rules.model.excuses().of(&table::FULL_DISK), 1);
    }
}
