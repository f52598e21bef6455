//! Allows data loss that a member cannot detect by itself only while a peer (a *witness*) can detect it.
//!
//! After a rollback, or a power loss that follows an ignored fsync, a disk is consistent but out of date. Only a peer
//! that has kept running can detect that (`docs/design/recovery.md`). So these faults are injected only while no other
//! fault is active, unless the plan is unrestricted. The same holds for an altered state, which needs a quorum of peers
//! to outvote it, and which a snapshot would spread. A run with maintenance checks a rollback as it does an old copy
//! that the operator puts back, and so needs no witness for it.

use std::ops::Range;

use mettle_scenarios::fault::{DiskFault, Fault, ImageFault, ProcessFault};
use mettle_scenarios::kinds::shipped::{EARLY_END, EPILOGUE, RAFT_CORE, RECOVERY_DRILL};
use mettle_scenarios::plan::PlannedFault;
#[cfg(madsim)]
use mettle_world::member::Member;

use crate::context::RunContext;

/// Time that a restarted member needs to reconnect to its peers (ns).
const RECONNECT_NS: u64 = 2_000_000_000;

/// Time that a member needs to catch up after a fault, possibly by a snapshot (ns).
const CATCH_UP_NS: u64 = 5_000_000_000;

/// Heartbeat intervals within which an altered state must be replaced. Digests are compared every 100.
pub(super) const REPLACED_WITHIN_HEARTBEATS: u64 = 500;

/// Returns whether a disk rollback or an alteration would have no witness now. `false` for all other faults.
pub(super) fn is_missing(run: &RunContext, planned: &PlannedFault) -> bool {
    let (before_ns, after_ns) = match &planned.fault {
        Fault::Image(ImageFault::Rollback { age_ns }) if !run.spec.has_maintenance() => {
            (0, age_ns + planned.duration_ns + RECONNECT_NS)
        }
        Fault::Process(ProcessFault::AlterState { .. }) => {
            (CATCH_UP_NS, REPLACED_WITHIN_HEARTBEATS * run.spec.cluster.heartbeat_ms * 1_000_000)
        }
        _ => return false,
    };
    is_missing_within(run, planned.id, before_ns, after_ns)
}

/// Skips a power loss that would keep `group` down for `down_ns` without a witness. Returns whether it did.
#[cfg(madsim)]
pub(super) fn skip_unwitnessed(run: &RunContext, id: u32, group: &[Member], down_ns: u64) -> bool {
    // Look back as well: a peer that has only just reconnected is not a witness yet.
    let is_missing = group.iter().any(|member| run.environment.disk.has_lied(*member))
        && is_missing_within(run, id, RECONNECT_NS, down_ns + RECONNECT_NS);
    if is_missing {
        // Scripts may match this released text.
        let reason = "another fault may strike those who remember what the member promised";
        super::skip(run, id, reason);
    }
    is_missing
}

fn is_missing_within(run: &RunContext, fault: u32, before_ns: u64, after_ns: u64) -> bool {
    let now_ns = run.environment.now_ns();
    let time = now_ns.saturating_sub(before_ns)..now_ns + after_ns;
    !run.spec.unrestricted && may_interfere(&run.spec.faults, fault, time)
}

/// Returns whether a fault other than `this` may stop a witness, or cut the link to it, during `time`.
fn may_interfere(actions: &[PlannedFault], this: u32, time: Range<u64>) -> bool {
    actions.iter().any(|other| {
        let latest_ns = other.start.as_ref().map_or(other.at_ns, |start| start.until_ns);
        // An ignored fsync loses nothing until the power fails.
        let is_harmless = matches!(
            other.fault,
            Fault::Client(_) | Fault::Clock(_) | Fault::Disk(DiskFault::LyingSync { .. })
        );
        other.id != this
            && !is_harmless
            // These follow the history.
            && ![RECOVERY_DRILL.name, EPILOGUE.name, EARLY_END.name, RAFT_CORE.name].contains(&other.fault.word())
            && other.at_ns < time.end
            && time.start <= latest_ns + other.duration_ns
    })
}

#[cfg(test)]
mod tests {
    use mettle_scenarios::fault::{Group, Target};

    use super::*;

    #[test]
    fn only_another_fault_in_that_time_counts() {
        let kill = PlannedFault {
            id: 1,
            fault: ProcessFault::Kill.into(),
            target: Target::Group(Group::Any),
            at_ns: 50,
            duration_ns: 10,
            name: None,
            start: None,
        };
        let interferes =
            |rollback, time| may_interfere(std::slice::from_ref(&kill), rollback, time);
        assert!(interferes(2, 0..51) && interferes(2, 60..90));
        assert!(
            !interferes(2, 0..50) && !interferes(2, 61..90),
            "the intervals do not overlap the kill"
        );
        assert!(!interferes(1, 0..90), "a fault does not conflict with itself");
    }
}
