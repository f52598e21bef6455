//! Checks that at most one member leads a term.

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};

#[derive(Debug, Default)]
struct OneLeader;

register!(OneLeader, Epoch, rank = 50);

impl Check for OneLeader {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let (Event::Fact(Fact::BecameLeader { term }) | Event::StillLeads { term }) = event else {
            return None;
        };
        at.cases.add(checks::ONE_LEADER, true);
        let (member, first) = (at.member, at.history.leader_of[&term]);
        report_if(first != member, checks::ONE_LEADER, || {
            format!("{first} and {member} were both elected leader in term {term}")
        })
    }
}
