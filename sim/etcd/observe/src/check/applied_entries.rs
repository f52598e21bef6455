//! Checks that members apply only committed entries, and have the same revision after each.

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if, second_reporter};

#[derive(Debug, Default)]
struct AppliedEntries;

register!(AppliedEntries, Epoch, rank = 80);

impl Check for AppliedEntries {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Fact(Fact::Applied { index, revision }) = event else { return None };
        let Context { member, history, .. } = *at;
        at.cases.add(checks::APPLIED_COMMITTED, true);
        at.cases.add(checks::APPLIED_EQUAL, true);
        if !history.may_apply(index) {
            let committed = history.last_committed();
            let reason = format!(
                "{member} applied entry {index}, but the highest committed index is {committed}"
            );
            return Some((checks::APPLIED_COMMITTED, reason));
        }
        if history.arbiter == Some(member) {
            return None;
        }
        let (first_revision, first) = history.applied[&index];
        report_if(first_revision != revision, checks::APPLIED_EQUAL, || {
            let second = second_reporter(first, member);
            format!(
                "revisions differ after entry {index}: {first} was at revision {first_revision}, but {second} \
                 was at revision {revision}"
            )
        })
    }
}
