//! Checks that all members commit the same entry at an index.

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;

use crate::check::{Check, Context, Event, register};
use crate::status::history::Commit;
use crate::violation::{MaybeViolation, report_if, second_reporter};
use crate::wal::log::EntryId;

#[derive(Debug, Default)]
struct CommittedEntries;

register!(CommittedEntries, Epoch, rank = 70);

impl Check for CommittedEntries {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Fact(Fact::Committed { index, term, crc }) = event else { return None };
        at.cases.add(checks::COMMITTED_EQUAL, true);
        let Commit { entry: earlier, first, .. } = at.history.committed[&index];
        report_if(earlier != EntryId { term, crc }, checks::COMMITTED_EQUAL, || {
            let second = second_reporter(first, at.member);
            format!(
                "different entries were committed at index {index}: {first} committed one of term {} \
                 (CRC {:08x}), but {second} committed one of term {term} (CRC {crc:08x})",
                earlier.term, earlier.crc
            )
        })
    }
}
