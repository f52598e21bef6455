//! Checks that a member votes for at most one candidate in a term, also across restarts.

use std::collections::BTreeMap;

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};

/// The candidate of each voter and term.
#[derive(Debug, Default)]
struct OneVote(BTreeMap<(Member, u64), u64>);

register!(OneVote, Epoch, rank = 60);

impl Check for OneVote {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let member = at.member;
        // The member rejoins as a new incarnation, and no candidate counts votes from both the old and the new one.
        if let Event::Fact(Fact::BeginsNewLog) = event {
            self.0.retain(|(voter, _), _| *voter != member);
        }
        let Event::Fact(Fact::Voted { term, candidate }) = event else { return None };
        at.cases.add(checks::ONE_VOTE, true);
        let first = *self.0.entry((member, term)).or_insert(candidate);
        report_if(first != candidate, checks::ONE_VOTE, || {
            format!("{member} voted for both {first:016x} and {candidate:016x} in term {term}")
        })
    }
}
