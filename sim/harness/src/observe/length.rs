//! A log is cut once the state is durable: a member whose log grows for ever fills its disk, and takes longer
//! to start each time.

use mettle_scenarios::fault::Fault;
use mettle_scenarios::{Plan, checks};

use super::durable::Broken;
use super::promises::LogState;
use crate::member::Member;

/// How many entries a log may hold at the end of a run.
///
/// A log is cut when `snapshot_count` entries have come since the last time, and keeps `catch_up_entries`. It also keeps
/// what another member lacks, and at the end of a run nobody lacks anything, or is waited for. Making the state durable
/// takes a while, and entries come meanwhile: hence a few times that, and some.
#[derive(Debug, Default)]
pub(super) struct Length {
    /// Nothing where a fault of a disk may be the reason that the state is not durable yet.
    most: Option<u64>,
}

impl Length {
    /// For the members of a plan.
    pub(super) fn of(plan: &Plan) -> Length {
        let is_of_a_disk =
            plan.faults.iter().any(|planned| matches!(planned.fault, Fault::Disk(_)));
        let most = 4 * (plan.cluster.snapshot_count + plan.cluster.catch_up_entries) + 500;
        Length { most: (!is_of_a_disk).then_some(most) }
    }

    /// Whether lengths say anything.
    pub(super) fn is_judged(&self) -> bool {
        self.most.is_some()
    }

    /// The run is over, and a member's log is this one.
    pub(super) fn at_the_end(&self, member: Member, log: LogState) -> Broken {
        let (most, entries) = (self.most?, log.last.saturating_sub(log.start));
        (entries > most).then(|| {
            let reason = format!(
                "the log of {member} holds the entries after {} up to {}: {entries}, where {most} are many",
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
    fn a_log_that_was_never_cut_is_found() {
        let log = LogState { start: 100, last: 1_100, ..LogState::default() };
        let found = |most| Length { most }.at_the_end(Member::new(1), log).map(|(rule, _)| rule);
        assert_eq!(found(Some(1_000)), None);
        assert_eq!(found(Some(999)), Some(checks::LOGS_CUT));
        assert_eq!(found(None), None, "a disk was at fault");
    }
}
