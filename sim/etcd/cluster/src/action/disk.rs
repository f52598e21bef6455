//! Disk faults that affect individual operations: I/O errors, ignored fsyncs, corruption and latency.

use mettle_observe::wal::Damage;
use mettle_plans::exits::DiskError;
use mettle_plans::inject::disk::{files, has_effect, hold, inject, is_at_rest};
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::DiskFault;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::disk;
use mettle_world::stream::FaultId;

use super::operator::maintenance::damage;
use crate::context::RunContext;
use crate::context::ledger::Effect;

/// Injects the fault, and heals it after its duration.
pub(super) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &DiskFault,
) {
    let id = FaultId(planned.id);
    for member in &resolved.group {
        if damages_log(fault) {
            run.observer.disk_damaged(*member, Damage::FromNowOn);
        }
        let inject = || inject(&run.environment.disk, id, *member, fault);
        match fault {
            _ if is_at_rest(fault) => damage::destroy(run, &[*member], inject),
            DiskFault::MisdirectedWrite { .. }
            | DiskFault::StaleSector { .. }
            | DiskFault::LyingSync { .. } => {
                damage::distrust(run, *member);
                inject();
            }
            _ => inject(),
        }
        run.cluster.disk_fault(*member, id, files(fault));
        run.cluster.disk_error(*member, id, DiskError::of(&planned.fault));
    }
    let fired_ns = hold(run, &run.environment.disk, planned, resolved, fault).await;
    if planned.fault.happens_once() {
        run.ledger.exempt_only_from(planned.id, fired_ns);
    }
    run.ledger.effect(planned.id, Effect::OnDisk { seen: has_effect(fault) });
}

/// Returns whether the fault can corrupt a WAL, which exempts its member from the observer's durability checks. Raft's
/// durability does not depend on the state file, so corruption there causes no exemption.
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

#[cfg(test)]
mod tests {
    use mettle_scenarios::fault::{FailedSync, FileClass};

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
