//! Finds the counterparts in etcd of the built-in server's probes, states and tasks.
#![cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs set breakpoints"))]

use mettle_excuses::Release;
use mettle_scenarios::fault::executable::{KERNEL_PROBES, is_probe};
use mettle_scenarios::fault::{Fault, MemberState, ProcessFault, Task, Trigger};
use mettle_scenarios::plan::PlannedFault;

/// Only `(*WAL).sync` calls this, after it has flushed its buffer to the file.
const WAL_WRITTEN: &str = "fn:fileutil.Fdatasync";

/// The built-in server's probes, each with the place where etcd does the same.
pub const COUNTERPARTS: &[(&str, &str)] = &[
    ("compaction applied", "fn:(*store).scheduleCompaction"),
    ("compaction takes another step", "fn:(*backend).ForceCommit"),
    ("consensus membership changed", "fn:(*EtcdServer).applyConfChange"),
    ("lease expired", "fn:(*lessor).Revoke"),
    ("log truncated", "fn:(*Snapshotter).SaveSnap"),
    ("member added", "fn:(*RaftCluster).AddMember"),
    ("member removed", "fn:(*RaftCluster).RemoveMember"),
    ("snapshot in place", "fn:(*watchableStore).Restore"),
    ("snapshot written, not yet in place", "fn:OpenSnapshotBackend"),
    ("snapshot sent", "fn:(*EtcdServer).sendMergedSnap"),
    ("state defragmented", "fn:backend.defragdb"),
    ("wal written, not yet synced", WAL_WRITTEN),
    ("watcher is behind the recent changes", "fn:mvcc.kvsToEvents"),
];

/// Functions that etcd has renamed: the old name, the first release with the new one, and that name.
const RENAMED: [(&str, Release, &str); 2] = [
    ("openSnapshotBackend", Release(3, 6, 0), "OpenSnapshotBackend"),
    ("(*watchWatchServer).Send", Release(3, 7, 0), "(*serverStream).SendMsg"),
];

/// Returns the name that a function has in a release, so that a scenario may use either.
pub(crate) fn name_in(release: Option<Release>, function: &str) -> &str {
    match (release, RENAMED.iter().find(|it| it.0 == function || it.2 == function)) {
        (Some(release), Some(&(old, since, new))) => {
            if release < since {
                old
            } else {
                new
            }
        }
        _ => function,
    }
}

/// Returns the probes at which a swarm aims its faults.
pub(crate) fn drawn() -> Vec<&'static str> {
    COUNTERPARTS.iter().map(|(name, _)| name).chain(KERNEL_PROBES).copied().collect()
}

/// Returns the probe at which the task's thread is at work.
pub(crate) fn of_task(task: Task) -> &'static str {
    match task {
        Task::WalWriter => "fn:(*WAL).sync",
        Task::Applier => "fn:(*applierV3backend).Apply",
        Task::Compactor => "fn:(*store).scheduleCompaction",
        Task::SnapshotSender => "fn:(*snapshotSender).send",
        Task::SnapshotReceiver => "fn:(*Snapshotter).SaveDBFrom",
        Task::WatchHub => "fn:(*watchableStore).syncWatchers",
        Task::PeerLink => "fn:(*messageEncoder).encode",
        Task::Lessor => "fn:(*lessor).revokeExpiredLeases",
    }
}

/// Returns `None` for a state that is visible from outside.
fn of_state(state: MemberState) -> Option<&'static str> {
    Some(match state {
        MemberState::Candidate => "fn:(*raft).becomeCandidate",
        MemberState::NewLeader => "fn:(*raft).becomeLeader",
        MemberState::Uncommitted => "fn:(*raft).appendEntry",
        MemberState::Unsynced => WAL_WRITTEN,
        MemberState::Unapplied => of_task(Task::Applier),
        MemberState::Probing => "fn:(*Progress).MaybeDecrTo",
        MemberState::SendingSnapshot => of_task(Task::SnapshotSender),
        MemberState::ReplacingState => "fn:backend.defragdb",
        _ => return None,
    })
}

/// Makes a fault wait for the counterparts of its probes and states.
pub(crate) fn translate(mut planned: PlannedFault) -> PlannedFault {
    let rename = |probe: &mut String| {
        if let Some((_, function)) = COUNTERPARTS.iter().find(|(name, _)| name == probe) {
            (*function).clone_into(probe);
        }
    };
    if let Fault::Process(ProcessFault::CrashAt { probe, .. }) = &mut planned.fault {
        rename(probe);
    }
    if let Some(trigger) = planned.start.as_mut().and_then(|it| it.after.as_mut()) {
        match trigger {
            Trigger::Probe(probe) => rename(probe),
            Trigger::State(state) => {
                if let Some(probe) = of_state(*state) {
                    *trigger = Trigger::Probe(probe.to_owned());
                }
            }
            _ => {}
        }
    }
    planned
}

/// Returns the probes that a fault names.
fn named(planned: &PlannedFault) -> impl Iterator<Item = &str> {
    let own = planned.fault.probe();
    own.into_iter().chain(planned.trigger().and_then(Trigger::probe))
}

/// Returns whether a fault names a probe that only an executable has.
pub(crate) fn needs_executable(planned: &PlannedFault) -> bool {
    named(planned).any(is_probe)
}

/// Returns the probes that an executable needs for a translated fault.
pub(crate) fn needed(planned: &PlannedFault) -> impl Iterator<Item = &str> {
    let stalled = match planned.fault {
        Fault::Process(ProcessFault::StallTask { task, .. }) => Some(of_task(task)),
        _ => None,
    };
    named(planned).chain(stalled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_counterpart_is_a_probe_of_an_executable() {
        for (probe, function) in COUNTERPARTS {
            assert!(is_probe(function), "{probe}");
        }
    }

    #[test]
    fn a_renamed_function_has_the_name_of_its_release() {
        for name in ["openSnapshotBackend", "OpenSnapshotBackend"] {
            let names = [5, 6].map(|minor| name_in(Some(Release(3, minor, 9)), name));
            assert_eq!(names, ["openSnapshotBackend", "OpenSnapshotBackend"]);
            assert_eq!(name_in(None, name), name);
        }
    }
}
