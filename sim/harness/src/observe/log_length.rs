//! Checks that members truncate their logs once the state is durable.
//!
//! A log that grows without limit fills the disk and slows down every start.

use mettle_scenarios::fault::Fault;
use mettle_scenarios::{Plan, checks};

use super::durable::MaybeViolation;
use super::promises::LogState;
use crate::member::Member;

/// How many entries a log may hold at the end of a run.
///
/// A log is truncated every `snapshot_count` entries, and keeps `catch_up_entries`. It also keeps entries for lagging
/// followers, but there are none at the end of a run. More entries arrive while the state is being flushed, so the
/// limit is a multiple of that sum, plus some slack.
#[derive(Debug, Default)]
pub(super) struct LogLength {
    /// `None` if the plan has a disk fault, which could delay the flush.
    most: Option<u64>,
}

impl LogLength {
    /// Derives the limit from a plan.
    pub(super) fn of(plan: &Plan) -> LogLength {
        let is_of_a_disk =
            plan.faults.iter().any(|planned| matches!(planned.fault, Fault::Disk(_)));
        let most = 4 * (plan.cluster.snapshot_count + plan.cluster.catch_up_entries) + 500;
        LogLength { most: (!is_of_a_disk).then_some(most) }
    }

    /// Returns whether the check is enabled.
    pub(super) fn is_enabled(&self) -> bool {
        self.most.is_some()
    }

    /// Checks the length of a member's log at the end of the run.
    pub(super) fn at_the_end(&self, member: Member, log: LogState) -> MaybeViolation {
        let (most, entries) = (self.most?, log.last.saturating_sub(log.start));
        (entries > most).then(|| {
            let reason = format!(
                "the log of {member} was not truncated: it holds {entries} entries (after index {} up to {}), \
                 expected at most {most}",
                log.start, log.last
            );
            (checks::LOGS_CUT, reason)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_untruncated_log_is_reported() {
        let log = LogState { start: 100, last: 1_100, ..LogState::default() };
        let found = |most| LogLength { most }.at_the_end(Member::new(1), log).map(|(rule, _)| rule);
        assert_eq!(found(Some(1_000)), None);
        assert_eq!(found(Some(999)), Some(checks::LOGS_CUT));
        assert_eq!(found(None), None, "disabled by a disk fault");
    }
}
