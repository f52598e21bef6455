//! Who remembers what a member promised and its disk has lost unseen.
//!
//! A disk that was set back is whole as of an earlier moment, and so is one that loses power after it lied
//! about a sync: only a peer that has run since can tell (docs/decisions/0020). So both happen only in a time
//! without another fault, unless the plan is unrestricted.

use std::ops::Range;

use mettle_scenarios::fault::{DiskFault, Fault, ImageFault};
use mettle_scenarios::plan::PlannedFault;

#[cfg(madsim)]
use crate::member::Member;
use crate::run_context::RunContext;

/// A member that starts has met its peers after so long.
const MEETING_NS: u64 = 2_000_000_000;

/// Why a disk may not be set back now, if it may not; nothing for every other fault.
pub(super) fn missing(run: &RunContext, planned: &PlannedFault) -> Option<&'static str> {
    let Fault::Image(ImageFault::Rollback { age_ns }) = planned.fault else { return None };
    let now_ns = run.environment.now_ns();
    missing_within(run, planned, now_ns..now_ns + age_ns + planned.duration_ns + MEETING_NS)
}

/// Why a member may not lose power now, for so long, if it may not.
#[cfg(madsim)]
pub(super) fn missing_without_power(
    run: &RunContext,
    planned: &PlannedFault,
    member: Member,
    down_ns: u64,
) -> Option<&'static str> {
    if !run.environment.disk.has_lied(member) {
        return None;
    }
    let now_ns = run.environment.now_ns();
    // Whoever was away until now does not remember yet.
    missing_within(run, planned, now_ns.saturating_sub(MEETING_NS)..now_ns + down_ns + MEETING_NS)
}

fn missing_within(
    run: &RunContext,
    planned: &PlannedFault,
    time: Range<u64>,
) -> Option<&'static str> {
    let is_missing = !run.plan.unrestricted && may_strike(&run.plan.faults, planned.id, time);
    is_missing.then_some("another fault may strike those who remember what the member promised")
}

/// Whether a fault but this one may take away whoever remembers, or the way there, in this time.
fn may_strike(faults: &[PlannedFault], this: u32, time: Range<u64>) -> bool {
    faults.iter().any(|other| {
        let latest_ns = other.start.as_ref().map_or(other.at_ns, |start| start.until_ns);
        // A disk that lies remembers until its power fails.
        let is_harmless = matches!(
            other.fault,
            Fault::Client(_) | Fault::Clock(_) | Fault::Disk(DiskFault::LyingSync { .. })
        );
        other.id != this
            && !is_harmless
            && other.at_ns < time.end
            && time.start <= latest_ns + other.duration_ns
    })
}

#[cfg(test)]
mod tests {
    use mettle_scenarios::fault::{Group, ProcessFault, Target};

    use super::*;

    #[test]
    fn only_another_fault_in_that_time_counts() {
        let kill = PlannedFault {
            id: 1,
            fault: Fault::Process(ProcessFault::Kill),
            target: Target::Group(Group::Any),
            at_ns: 50,
            duration_ns: 10,
            name: None,
            start: None,
        };
        let strikes = |rollback, time| may_strike(std::slice::from_ref(&kill), rollback, time);
        assert!(strikes(2, 0..51) && strikes(2, 60..90));
        assert!(!strikes(2, 0..50) && !strikes(2, 61..90), "before and after it");
        assert!(!strikes(1, 0..90), "the fault itself");
    }
}
