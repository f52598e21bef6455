//! Checks that members truncate their logs once the state is durable.
//!
//! A log that grows without limit fills the disk and slows down every start.

use std::collections::BTreeMap;

use mettle_scenarios::checks::{self, Cases};
use mettle_server::probe::Fact;

use super::check::{Check, Context, Event};
use super::durable::MaybeViolation;
use crate::member::Member;
use crate::model::Impairment;

/// Limits the entries in each log at the end of a run.
#[derive(Debug, Default)]
pub(super) struct LogLength {
    /// The last entry that each member applied while a disk fault could delay its flush.
    excused: BTreeMap<Member, u64>,
    cases: Cases,
}

impl Check for LogLength {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Context { member, model, now_ns, .. } = *at;
        if let Event::Fact(Fact::Applied { index, .. }) = event
            && model.is_impaired(member, &[Impairment::FaultyDisk], now_ns)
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
        self.cases.add(checks::LOGS_CUT, true);
        (log.last > from + most).then(|| {
            let (start, last, entries) = (log.start, log.last, log.last - log.start);
            let reason = format!(
                "the log of {member} was not truncated: it holds {entries} entries (after index {start} up to {last}), \
                 expected at most {most}"
            );
            (checks::LOGS_CUT, reason)
        })
    }

    fn cases(&self) -> Option<&Cases> {
        Some(&self.cases)
    }
}
