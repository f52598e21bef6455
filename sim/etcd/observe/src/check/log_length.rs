//! Checks that members truncate their logs once the state is durable.
//!
//! A log that grows without limit fills the disk and slows down every start.

use std::collections::BTreeMap;

use mettle_excuses::table;
use mettle_platform::hook::Fact;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::model::{Impairment, Role};
use crate::violation::{MaybeViolation, report_if};

/// Limits the entries in each log at the end of a run.
#[derive(Debug, Default)]
struct LogLength {
    /// The last entry that each member applied while a peer needed it.
    needed: BTreeMap<Member, u64>,
    /// The last entry that each member applied while its disk had a fault, and when it did so (ns).
    delayed: BTreeMap<Member, (u64, u64)>,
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
        let kinds = &[Impairment::FaultyDisk];
        if let Event::Fact(Fact::Applied { index, .. }) = event {
            if keeps_for_peer(at) {
                self.needed.insert(member, index);
            } else if model.is_impaired(member, kinds, now_ns) {
                self.delayed.insert(member, (index, now_ns));
            }
        }
        if !matches!(event, Event::End) || at.settings.ends_early {
            return None;
        }
        let log = at.durable.log_of(at.media, member)?;
        // More entries arrive while the state is flushed. No follower lags at the end of a run.
        let most = 4 * at.settings.log_entries + 500;
        let from = log.start.max(self.needed.get(&member).copied().unwrap_or(0));
        at.cases.add(checks::LOGS_CUT, true);
        let excuses = |&(index, at_ns): &(u64, u64)| {
            log.last <= index + most
                && model.excuses_rule(
                    &table::DELAYED_FLUSH,
                    kinds,
                    (member, at_ns..=at_ns),
                    checks::LOGS_CUT,
                )
        };
        report_if(
            log.last > from + most && !self.delayed.get(&member).is_some_and(excuses),
            checks::LOGS_CUT,
            || {
                let (start, last, entries) = (log.start, log.last, log.last - log.start);
                format!(
                    "the log of {member} was not truncated: it holds {entries} entries (after index {start} up to {last}), \
                 expected at most {most}"
                )
            },
        )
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
        assert!(found(124, M1).is_empty(), "the excuse delayed_flush applies");
    }
}
