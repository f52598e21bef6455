//! Disk faults that affect individual operations: I/O errors, ignored fsyncs, corruption and latency.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use mettle_scenarios::fault::{Allocation, DiskFault, FailedSync, FileClass};
use mettle_scenarios::plan::PlannedFault;

use super::Run;
use crate::disk::{self, DiskEffect, DiskHandle};
use crate::member::Member;
use crate::stream::FaultId;
use crate::target::ResolvedTarget;

/// Injects `fault` into the disk of `member`.
pub fn inject(disks: &DiskHandle, id: FaultId, member: Member, fault: &DiskFault) {
    let used_bytes = disks.used_bytes(member);
    match *fault {
        DiskFault::BitRot { sectors, .. } => disks.rot(id, member, files(fault), sectors),
        DiskFault::BadSector { sectors, .. } => {
            disks.break_sectors(id, member, files(fault), sectors);
        }
        DiskFault::NoSpace { .. } => {
            disks.inject(id, member, disk::DiskFault::Full { quota_bytes: used_bytes });
        }
        _ => {}
    }
    if let Some(fault) = simulated(fault, used_bytes) {
        disks.inject(id, member, fault);
    }
}

/// Records a fault that has been injected, and heals it after its duration, or once it has fired on each member if
/// it happens once. For such a fault, returns when it first fired (ns).
pub async fn hold(
    run: &impl Run,
    disks: &DiskHandle,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &DiskFault,
) -> Option<u64> {
    let (span, mut fired_ns) = (run.fault_begins(planned, resolved), None);
    if planned.fault.happens_once() {
        fired_ns = await_errors(run, disks, planned, &resolved.group).await;
    } else if !is_at_rest(fault) {
        run.sleep_until(planned.at_ns + planned.duration_ns).await;
    }
    if !is_at_rest(fault) {
        disks.heal(FaultId(planned.id));
    }
    run.fault_ends(planned, span);
    fired_ns
}

/// Waits until a fault has fired on each of `members`, or its duration has passed. Returns when it first fired (ns).
async fn await_errors(
    run: &impl Run,
    disks: &DiskHandle,
    planned: &PlannedFault,
    members: &[Member],
) -> Option<u64> {
    let mut timeout = pin!(run.sleep_until(planned.at_ns + planned.duration_ns));
    let (id, mut first_ns) = (FaultId(planned.id), None);
    poll_fn(|context| {
        let fired = members.iter().filter(|it| disks.poll_spent(**it, id, context.waker())).count();
        first_ns = first_ns.or((fired > 0).then(|| run.now_ns()));
        if fired == members.len() { Poll::Ready(()) } else { timeout.as_mut().poll(context) }
    })
    .await;
    // A harness runs the faults that wait for this one only after one of its own waits has ended.
    run.sleep_until(run.now_ns()).await;
    first_ns
}

/// Returns whether the fault corrupts stored data once, and so needs no healing.
pub fn is_at_rest(fault: &DiskFault) -> bool {
    matches!(fault, DiskFault::BitRot { .. } | DiskFault::BadSector { .. })
}

/// Returns the predicate that decides from a fault's counters whether it had an effect.
pub fn has_effect(fault: &DiskFault) -> fn(DiskEffect) -> bool {
    match fault {
        DiskFault::BitRot { .. }
        | DiskFault::BadSector { .. }
        | DiskFault::MisdirectedWrite { .. }
        | DiskFault::StaleSector { .. } => |effect| effect.damaged_reads > 0,
        DiskFault::ReadError { .. }
        | DiskFault::WriteError { .. }
        | DiskFault::SyncError { .. }
        | DiskFault::DiskFull { .. }
        | DiskFault::NoSpace { .. } => |effect| effect.errors > 0,
        DiskFault::LyingSync { .. } => |effect| effect.syncs_ignored > 0,
        DiskFault::SlowDisk { .. } | DiskFault::SlowSync { .. } => |effect| effect.slowed > 0,
        DiskFault::StalledDisk => |effect| effect.stalled > 0,
    }
}

/// Converts a scenario's fault to that of the simulated disk, whose files total `used_bytes`. Returns `None` for
/// corruption at rest, which is applied once and not per operation.
fn simulated(fault: &DiskFault, used_bytes: u64) -> Option<disk::DiskFault> {
    Some(match *fault {
        DiskFault::ReadError { files, sticky } => {
            disk::DiskFault::ReadError { class: class(files), sticky }
        }
        DiskFault::WriteError { files, sticky } => {
            disk::DiskFault::WriteError { class: class(files), sticky }
        }
        DiskFault::SyncError { files, sticky, cache } => {
            let cache = match cache {
                FailedSync::Kept => disk::FailedSync::Kept,
                FailedSync::Dropped => disk::FailedSync::Dropped,
            };
            disk::DiskFault::SyncError { class: class(files), sticky, cache }
        }
        DiskFault::DiskFull { room_bytes } => {
            disk::DiskFault::Full { quota_bytes: used_bytes + room_bytes }
        }
        DiskFault::NoSpace { also } => disk::DiskFault::Allocates {
            kind: match also {
                Allocation::Holes => disk::Allocation::Hole,
                Allocation::Overwrites => disk::Allocation::Overwrite,
                Allocation::Syncs => disk::Allocation::Sync,
                Allocation::Renames => disk::Allocation::Name,
            },
        },
        DiskFault::MisdirectedWrite { files, permille } => {
            disk::DiskFault::MisdirectedWrite { class: class(files), ppm: permille * 1000 }
        }
        DiskFault::StaleSector { files, permille } => {
            disk::DiskFault::StaleWrite { class: class(files), ppm: permille * 1000 }
        }
        DiskFault::LyingSync { files } => disk::DiskFault::LyingSync { class: class(files) },
        DiskFault::SlowDisk { factor } => disk::DiskFault::Slow { factor },
        DiskFault::SlowSync { factor } => disk::DiskFault::SlowSync { factor },
        DiskFault::StalledDisk => disk::DiskFault::Stall,
        DiskFault::BitRot { .. } | DiskFault::BadSector { .. } => return None,
    })
}

/// Returns the files that a fault targets.
pub fn files(fault: &DiskFault) -> disk::FileClass {
    match *fault {
        DiskFault::ReadError { files, .. }
        | DiskFault::WriteError { files, .. }
        | DiskFault::SyncError { files, .. }
        | DiskFault::BitRot { files, .. }
        | DiskFault::BadSector { files, .. }
        | DiskFault::MisdirectedWrite { files, .. }
        | DiskFault::StaleSector { files, .. }
        | DiskFault::LyingSync { files } => class(files),
        DiskFault::DiskFull { .. }
        | DiskFault::NoSpace { .. }
        | DiskFault::SlowDisk { .. }
        | DiskFault::SlowSync { .. }
        | DiskFault::StalledDisk => disk::FileClass::Any,
    }
}

/// Converts a scenario's file class to that of the simulated disk.
pub fn class(files: FileClass) -> disk::FileClass {
    match files {
        FileClass::Wal => disk::FileClass::Wal,
        FileClass::State => disk::FileClass::State,
        FileClass::Any => disk::FileClass::Any,
    }
}
