//! Checks that an arbiter keeps the entries that a data member lacks, and that no leader hands over to it.
//!
//! A discarded entry is missed only if the data members then fail in turn.

use std::collections::BTreeMap;

use mettle_excuses::table;
use mettle_platform::hook::{Fact, MessageKind, RaftEvent};
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::model::{Impairment, Role};
use crate::violation::{MaybeViolation, report_if};

#[derive(Debug, Default)]
struct ArbiterDuties {
    /// The highest index that each machine has ever held. An arbiter cannot know of a later loss.
    held: BTreeMap<Member, u64>,
    /// When some machine first held each of these indexes, and those just below it (ns).
    first_held_ns: BTreeMap<u64, u64>,
}

register!(ArbiterDuties, Run, rank = 260);

impl Check for ArbiterDuties {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let (member, model) = (at.member, at.model);
        let lacks = |it: &Member, index| self.held.get(it) < Some(&index);
        let (index, lacking) = match event {
            Event::Fact(
                Fact::Acknowledged { index, .. }
                | Fact::Committed { index, .. }
                | Fact::Recovered { last: index, .. },
            ) => {
                let held = self.held.entry(member).or_default();
                *held = index.max(*held);
                if self.first_held_ns.last_key_value().is_none_or(|(last, _)| *last < index) {
                    self.first_held_ns.insert(index, at.now_ns);
                }
                return None;
            }
            Event::Raft(RaftEvent::Hears(_, it)) if it.word == MessageKind::TimeoutNow => {
                let is_arbiter = model.machines(|it| it.role == Role::Arbiter).contains(&member);
                return report_if(is_arbiter, checks::TRANSFER_BOUNDS, || {
                    format!("the arbiter {member} was told to take over the leadership")
                });
            }
            Event::Fact(Fact::Other { what: "arbiter overflows", number }) => {
                let data = model.machines(|it| it.role == Role::Data);
                let holders = data.iter().filter(|it| !lacks(it, number)).count();
                (number, (holders < data.len().min(2)).then(|| "a second data member".to_owned()))
            }
            Event::Fact(Fact::Other { what: "arbiter truncates", number }) => {
                at.in_epoch.then_some(())?;
                // The arbiter may act on a report from before such a member joined.
                let joined =
                    [Impairment::ChangingMembership, Impairment::Displaced, Impairment::Stopped];
                let written_ns =
                    self.first_held_ns.range(number..).next().map_or(at.now_ns, |it| *it.1);
                let is_owed = |it: &Member| {
                    *it != member
                        && !model.excuses_rule(
                            &table::REJOINED_MEMBER,
                            &joined,
                            (*it, written_ns..=at.now_ns),
                            checks::ARBITER_RETAINS,
                        )
                };
                let lacking =
                    model.voters().into_iter().find(|it| lacks(it, number) && is_owed(it));
                (number, lacking.map(|it| it.to_string()))
            }
            _ => return None,
        };
        at.cases.add(checks::ARBITER_RETAINS, true);
        let lacking = lacking?;
        let reason = format!(
            "the arbiter {member} discarded its log up to entry {index}, which {lacking} lacks"
        );
        Some((checks::ARBITER_RETAINS, reason))
    }

    fn reports_once(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, M1, M2};

    #[test]
    fn an_arbiter_keeps_what_a_voter_lacks() {
        let mut run = Fixture::of::<ArbiterDuties>();
        run.rules.model.set_voters(0, vec![M1, M2]);
        run.rules.check(0, M2, Event::Fact(Fact::Acknowledged { term: 1, index: 7 }), &run.disks);
        let truncates = |number| [Fact::Other { what: "arbiter truncates", number }];
        assert!(run.facts(&truncates(7)).is_empty());
        run.rules.model.impair(M1, Impairment::Stopped, 0);
        assert_eq!(run.facts(&truncates(8)), [checks::ARBITER_RETAINS]);
        let mut run = Fixture::of::<ArbiterDuties>();
        run.rules.model.set_voters(0, vec![M1, M2]);
        run.rules.model.impair(M2, Impairment::Stopped, 0);
        assert!(run.facts(&truncates(8)).is_empty());
        assert_eq!(run.rules.model.excuses().of(&table::REJOINED_MEMBER), 1);
        run.rules.model.restore(M2, Impairment::Stopped, 1);
        run.now_ns = 1;
        assert_eq!(run.facts(&truncates(8)), [checks::ARBITER_RETAINS], "it was back by then");
    }
}
