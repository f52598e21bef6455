//! Disk faults that affect individual operations: I/O errors, ignored fsyncs, corruption and latency.

use mettle_scenarios::fault::{Allocation, DiskFault, FailedSync, FileClass};
use mettle_scenarios::plan::PlannedFault;

use crate::disk::{self, DiskEffect};
use crate::effects::Effect;
use crate::member::Member;
use crate::observe::Damage;
use crate::run_context::RunContext;
use crate::stream::FaultId;
use crate::target::ResolvedTarget;

/// Injects the fault, and heals it after its duration.
pub(super) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &DiskFault,
) {
    let errors = |effect: DiskEffect| effect.errors > 0;
    let slowed = |effect: DiskEffect| effect.slowed > 0;
    let seen: fn(DiskEffect) -> bool = match fault {
        DiskFault::BitRot { sectors, .. } | DiskFault::BadSector { sectors, .. } => {
            damage_at_rest(run, planned, resolved, fault, *sectors);
            read_damaged
        }
        DiskFault::ReadError { .. }
        | DiskFault::WriteError { .. }
        | DiskFault::SyncError { .. }
        | DiskFault::DiskFull { .. }
        | DiskFault::NoSpace { .. } => errors,
        DiskFault::MisdirectedWrite { .. } | DiskFault::StaleSector { .. } => read_damaged,
        DiskFault::LyingSync { .. } => |effect| effect.syncs_ignored > 0,
        DiskFault::SlowDisk { .. } | DiskFault::SlowSync { .. } => slowed,
        DiskFault::StalledDisk => |effect| effect.stalled > 0,
    };
    if !matches!(fault, DiskFault::BitRot { .. } | DiskFault::BadSector { .. }) {
        hold(run, planned, resolved, fault).await;
    }
    run.ledger.effect(planned.id, Effect::OnDisk { seen });
}

fn read_damaged(effect: DiskEffect) -> bool {
    effect.damaged_reads > 0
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

/// Applies the fault to the disks of the target members for its duration.
async fn hold(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &DiskFault,
) {
    let id = FaultId(planned.id);
    let disks = &run.environment.disk;
    for member in &resolved.group {
        distrust(run, *member, fault);
        let used_bytes = disks.used_bytes(*member);
        if let DiskFault::NoSpace { .. } = fault {
            disks.inject(id, *member, disk::DiskFault::Full { quota_bytes: used_bytes });
        }
        if let Some(fault) = simulated(fault, used_bytes) {
            disks.inject(id, *member, fault);
        }
        run.cluster.disk_fault(*member, id, files(fault));
    }
    let span = run.fault_begins(planned, resolved);
    run.sleep_until(planned.at_ns + planned.duration_ns).await;
    disks.heal(id);
    run.fault_ends(planned, span);
}

/// Exempts a member from the observer's durability checks if the fault can corrupt its WAL. Raft's durability does not
/// depend on the state file, so corruption there causes no exemption.
fn distrust(run: &RunContext, member: Member, fault: &DiskFault) {
    if damages_log(fault) {
        run.observer.disk_damaged(member, Damage::FromNowOn);
    }
}

fn damages_log(fault: &DiskFault) -> bool {
    let damages = match fault {
        DiskFault::BitRot { .. }
        | DiskFault::BadSector { .. }
        | DiskFault::MisdirectedWrite { .. }
        | DiskFault::StaleSector { .. }
        | DiskFault::LyingSync { .. } => true,
        // A member discards a WAL that it repeatedly fails to read.
        DiskFault::ReadError { sticky, .. } => *sticky,
        DiskFault::WriteError { .. }
        | DiskFault::SyncError { .. }
        | DiskFault::DiskFull { .. }
        | DiskFault::NoSpace { .. }
        | DiskFault::SlowDisk { .. }
        | DiskFault::SlowSync { .. }
        | DiskFault::StalledDisk => false,
    };
    damages && files(fault).covers(disk::FileClass::Wal)
}

/// Returns the files that a fault targets.
fn files(fault: &DiskFault) -> disk::FileClass {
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

/// Flips bits, or makes sectors unreadable, on the disks of the target members.
fn damage_at_rest(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &DiskFault,
    sectors: u64,
) {
    let id = FaultId(planned.id);
    for member in &resolved.group {
        distrust(run, *member, fault);
        if matches!(fault, DiskFault::BadSector { .. }) {
            run.environment.disk.break_sectors(id, *member, files(fault), sectors);
        } else {
            run.environment.disk.rot(id, *member, files(fault), sectors);
        }
        run.cluster.disk_fault(*member, id, files(fault));
    }
    let span = run.fault_begins(planned, resolved);
    run.fault_ends(planned, span);
}

/// Converts a scenario's file class to that of the simulated disk.
pub(super) fn class(files: FileClass) -> disk::FileClass {
    match files {
        FileClass::Wal => disk::FileClass::Wal,
        FileClass::State => disk::FileClass::State,
        FileClass::Any => disk::FileClass::Any,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_file_corruption_does_not_count_as_wal_damage() {
        let rot = |files| damages_log(&DiskFault::BitRot { files, sectors: 1 });
        assert_eq!([FileClass::Wal, FileClass::Any].map(rot), [true; 2]);
        assert!(!rot(FileClass::State));
        assert!(!damages_log(&DiskFault::LyingSync { files: FileClass::State }));
        assert!(!damages_log(&DiskFault::SyncError {
            files: FileClass::Wal,
            sticky: true,
            cache: FailedSync::Kept
        }));
    }

    #[test]
    fn only_reads_that_keep_failing_damage_a_log() {
        let files = FileClass::Wal;
        assert!(damages_log(&DiskFault::BadSector { files, sectors: 1 }));
        assert!(damages_log(&DiskFault::ReadError { files, sticky: true }));
        assert!(!damages_log(&DiskFault::ReadError { files, sticky: false }));
    }
}
