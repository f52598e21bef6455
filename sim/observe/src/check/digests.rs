//! Checks that the whole state is equal after the same entry, on all members and across restarts.

use std::collections::BTreeMap;

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::status::history::StateParts;
use crate::violation::{MaybeViolation, report_if};

/// The first digest after each entry, its reporter, and its parts.
#[derive(Debug, Default)]
struct Digests(BTreeMap<u64, (u32, Member, StateParts)>);

register!(Digests, Epoch, rank = 100);

impl Check for Digests {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Fact(Fact::Digested { index, digest }) = event else { return None };
        let (member, parts) = (at.member, &at.history.state_parts);
        at.cases.add(checks::STATES_EQUAL, true);
        let (first_digest, first, first_parts) =
            self.0.entry(index).or_insert_with(|| (digest, member, parts.clone()));
        report_if(*first_digest != digest, checks::STATES_EQUAL, || {
            let states = if *first == member {
                format!(
                    "{member} has a different state after entry {index} than it had earlier at that entry"
                )
            } else {
                format!("{first} and {member} have different states after entry {index}")
            };
            let differing = parts.iter().filter(|part| !first_parts.contains(part));
            let names: Vec<&str> = differing.map(|(name, _)| *name).collect();
            let which = if names.is_empty() { "" } else { "; they differ in: " };
            format!("{states}{which}{}", names.join(", "))
        })
    }
}
