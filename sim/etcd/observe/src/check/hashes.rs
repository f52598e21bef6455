//! Checks that members with the same revision and compact revision have the same key-value hash.

use std::collections::BTreeMap;

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if, second_reporter};

/// The first hash at each revision and compact revision, and its reporter.
#[derive(Debug, Default)]
struct Hashes(BTreeMap<(i64, i64), (u32, Member)>);

register!(Hashes, Epoch, rank = 90);

impl Check for Hashes {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Fact(Fact::Hashed { revision, compact_revision: compacted, hash }) = event
        else {
            return None;
        };
        let member = at.member;
        at.cases.add(checks::HASHES_EQUAL, true);
        let (first_hash, first) = *self.0.entry((revision, compacted)).or_insert((hash, member));
        report_if(first_hash != hash, checks::HASHES_EQUAL, || {
            let second = second_reporter(first, member);
            format!(
                "key-value hashes differ at revision {revision} (compact revision {compacted}): {first} had \
                 {first_hash:08x}, but {second} had {hash:08x}"
            )
        })
    }
}
