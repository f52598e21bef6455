//! Checks that the whole state is equal after the same entry, on all members and across restarts.

use std::collections::BTreeMap;

use mettle_platform::hook::{Fact, KeyDigests};
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::status::history::StateParts;
use crate::violation::{MaybeViolation, report_if, shown_key};

/// The number of recent states whose keys are kept. Each pins a few kilobytes of the member's index.
const KEPT_STATES: usize = 2_000;

#[derive(Debug, Default)]
struct Digests {
    /// The first digest after each entry, its reporter, and its parts.
    first: BTreeMap<u64, (u32, Member, StateParts)>,
    /// The keys of the latest of those states.
    keys: BTreeMap<u64, KeyDigests>,
}

/// Names the first key that one state lacks, or has with other revisions.
fn differing_key(one: &KeyDigests, other: &KeyDigests) -> Option<String> {
    let (one, other) = (one.list(), other.list());
    let key =
        one.keys().chain(other.keys()).filter(|key| one.get(*key) != other.get(*key)).min()?;
    Some(format!("; the first key that differs is {}", shown_key(key)))
}

/// Shows the first row of the other tables that differs.
fn differing_row(one: &KeyDigests, other: &KeyDigests) -> Option<String> {
    let (one, other) = (one.rows(), other.rows());
    let name =
        one.keys().chain(other.keys()).filter(|name| one.get(*name) != other.get(*name)).min()?;
    let [first, second] =
        [&one, &other].map(|rows| rows.get(name).map_or("nothing", String::as_str));
    Some(format!(
        "; the first row that differs is {name}: {first} in the first state, and {second} in the second"
    ))
}

register!(Digests, Epoch, rank = 100);

impl Check for Digests {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Fact(Fact::Digested { index, digest }) = event else { return None };
        let (member, parts) = (at.member, &at.history.state_parts);
        at.cases.add(checks::STATES_EQUAL, true);
        let keys = at.history.state_keys.as_ref();
        if !self.first.contains_key(&index) {
            self.keys.extend(keys.map(|keys| (index, keys.clone())));
            if self.keys.len() > KEPT_STATES {
                self.keys.pop_first();
            }
        }
        let (first_digest, first, first_parts) =
            self.first.entry(index).or_insert_with(|| (digest, member, parts.clone()));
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
            let key = self.keys.get(&index).zip(keys).and_then(|(one, other)| {
                differing_key(one, other).or_else(|| differing_row(one, other))
            });
            format!("{states}{which}{}{}", names.join(", "), key.unwrap_or_default())
        })
    }
}
