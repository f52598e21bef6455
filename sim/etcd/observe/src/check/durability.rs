//! Checks that a committed entry is durable on a quorum and stays so, and that an applied one is on the member's disk.
//!
//! It also runs between epochs, because the harness asks [`Durable`](crate::wal::Durable) what is committed.

use std::mem::take;

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::violation::MaybeViolation;
use crate::wal::log::EntryId;

#[derive(Debug, Default)]
struct Durability;

register!(Durability, Run, rank = 110);

impl Check for Durability {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Context { member, media, in_epoch, .. } = *at;
        let violation = match event {
            Event::Fact(_) if at.history.outsiders.contains_key(&member) => None,
            Event::Fact(Fact::Committed { index, term, crc }) => {
                let violation = at.durable.committed(media, index, EntryId { term, crc });
                at.cases.add(checks::COMMITTED_DURABLE, in_epoch);
                at.cases.add(checks::SYNC_BEFORE_DURABLE, take(&mut at.durable.sync_cases));
                violation
            }
            Event::Fact(Fact::Applied { index, .. }) => {
                at.cases.add(checks::APPLIED_DURABLE, in_epoch);
                at.durable.applied(media, member, index)
            }
            Event::Fact(
                Fact::Voted { .. } | Fact::Acknowledged { .. } | Fact::BecameLeader { .. },
            ) => at.durable.takes_part(media, member),
            Event::EpochEnds => {
                at.cases.add(checks::LAST_LOOK, at.history.committed.len() as u64);
                at.durable.at_the_end(media)
            }
            _ => None,
        };
        violation.filter(|_| in_epoch)
    }
}
