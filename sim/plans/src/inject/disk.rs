//! Disk faults that affect individual operations: I/O errors, ignored fsyncs, corruption and latency.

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

/// Records a fault that has been injected, and heals it after its duration.
pub async fn hold(
    run: &impl Run,
    disks: &DiskHandle,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &DiskFault,
) {
    let span = run.fault_begins(planned, resolved);
    if !is_at_rest(fault) {
        run.sleep_until(planned.at_ns + planned.duration_ns).await;
        disks.heal(FaultId(planned.id));
    }
    run.fault_ends(planned, span);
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
