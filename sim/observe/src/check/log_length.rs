//! Checks that members truncate their logs once the state is durable.
//!
//! A log that grows without limit fills the disk and slows down every start.

use std::collections::BTreeMap;

use mettle_platform::hook::Fact;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::model::{Impairment, Role};
use crate::violation::{MaybeViolation, report_if};

/// Limits the entries in each log at the end of a run.
#[derive(Debug, Default)]
struct LogLength {
    /// The last entry that each member applied while a disk fault could delay its flush, or a peer needed it.
    excused: BTreeMap<Member, u64>,
}

/// An arbiter cannot send a snapshot, so it keeps the entries that a listed data member lacks.
fn keeps_for_peer(at: &Context<'_>) -> bool {
    let Context { member, model, .. } = *at;
    let is_absent = |it: Member| !model.machine(it).is_enabled || at.durable.is_damaged(it);
    model.machines(|it| it.role == Role::Arbiter).contains(&member)
        && model
            .machines(|it| it.listed.is_some() && it.role == Role::Data)
            .into_iter()
            .any(is_absent)
}

register!(LogLength, Epoch, rank = 300);

impl Check for LogLength {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Context { member, model, now_ns, .. } = *at;
        if let Event::Fact(Fact::Applied { index, .. }) = event
            && (model.is_impaired(member, &[Impairment::FaultyDisk], now_ns) || keeps_for_peer(at))
        {
            self.excused.insert(member, index);
        }
        if !matches!(event, Event::End) {
            return None;
        }
        let log = at.durable.log_of(at.media, member)?;
        // More entries arrive while the state is flushed. No follower lags at the end of a run.
        let most = 4 * at.settings.log_entries + 500;
        let from = log.start.max(self.excused.get(&member).copied().unwrap_or(0));
        at.cases.add(checks::LOGS_CUT, true);
        report_if(log.last > from + most, checks::LOGS_CUT, || {
            let (start, last, entries) = (log.start, log.last, log.last - log.start);
            format!(
                "the log of {member} was not truncated: it holds {entries} entries (after index {start} up to {last}), \
                 expected at most {most}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Disks, ENTRY_1000, Fixture, M1, M2};

    #[test]
    fn an_untruncated_log_is_excused_only_by_a_fault_of_its_own_disk() {
        let found = |log_entries, impaired| {
            let mut run =
                Fixture { disks: Disks::of([&[ENTRY_1000]; 3]), ..Fixture::of::<LogLength>() };
            run.rules.settings.log_entries = log_entries;
            run.rules.model.impair(impaired, Impairment::FaultyDisk, 0);
            run.check([Event::Fact(Fact::Applied { index: 1000, revision: 1 }), Event::End])
        };
        assert!(found(125, M2).is_empty(), "the limit is 1,000 entries");
        assert_eq!(found(124, M2), [checks::LOGS_CUT]);
        assert!(found(124, M1).is_empty(), "the fault may have delayed the flush");
    }
}
