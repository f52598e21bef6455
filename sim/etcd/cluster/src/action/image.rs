//! Faults that replace a disk's contents: wipe, swap, rollback, and loss of the WAL or the state file.

use mettle_observe::wal::Damage;
use mettle_plans::inject::disk::class;
use mettle_plans::inject::image::{aged_copies, replace};
use mettle_plans::inject::process::{end_ns, hold};
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::ImageFault;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::disk::FileClass;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::operator::maintenance::damage;
use crate::context::RunContext;
use crate::context::ledger::Effect;

/// Stops the members, replaces the contents of their disks, and restarts them after the fault's duration.
pub(super) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &ImageFault,
) {
    let (disks, id) = (&run.environment.disk, FaultId(planned.id));
    let (mut planned, mut resolved) = (planned.clone(), resolved.clone());
    let (mut files, mut images, mut origins) = (FileClass::Any, Vec::new(), Vec::new());
    match fault {
        ImageFault::Wipe => {}
        ImageFault::Lose { files: lost } => files = class(*lost),
        ImageFault::Rollback { age_ns } => {
            origins = damage::origins(run, &resolved.group);
            images = aged_copies(run, disks, &resolved.group, *age_ns).await;
            planned.at_ns = run.environment.now_ns();
        }
        ImageFault::Swap if resolved.group.len() < 2 => return,
        ImageFault::Swap => resolved.group.truncate(2),
    }
    let mut down = resolved.group.clone();
    down.retain(|member| run.cluster.take_down(*member, id));
    if down.len() < resolved.group.len() {
        // The supervisor has given up on a target member: change no disk, and restart the others.
        for member in &down {
            run.cluster.release(*member, id);
        }
        return;
    }
    for member in &down {
        // An offline tool may be running there.
        if run.environment.is_alive(*member) {
            run.environment.kill(*member);
        }
        if files.covers(FileClass::Wal) {
            run.observer.disk_damaged(*member, Damage::Once);
        }
        run.cluster.disk_fault(*member, id, files);
    }
    damage::destroy(run, &down, || {
        replace(disks, id, fault, &down, &images, |member| replaced(run, id, fault, member));
    });
    damage::rolled_back(run, planned.id, &origins).await;
    let restart = |member: Member| {
        if disks.effect_on(member, id).disks_replaced > 0 {
            let since_ns = run.environment.now_ns();
            run.ledger.effect(planned.id, Effect::Started { member, since_ns });
        }
        run.cluster.release(member, id);
    };
    hold(run, &planned, &resolved, end_ns(run, &planned), down, restart).await;
}

/// Updates the cluster after a member's disk was replaced.
fn replaced(run: &RunContext, id: FaultId, fault: &ImageFault, member: Member) {
    let disks = &run.environment.disk;
    match fault {
        ImageFault::Wipe => {
            // Many deployments pass `--initial-cluster-state existing` on every start.
            let is_listed = run.model().machine(member).listed.is_some();
            if is_listed && run.environment.streams.open("wiped", id.0.into(), 0).below(2) == 0 {
                run.cluster.joins(member);
            }
        }
        ImageFault::Lose { .. } => {}
        ImageFault::Rollback { .. } => super::repair::inherit(run, member),
        // Corrupt sectors move with their disk, and so does the fault that explains them.
        ImageFault::Swap => {
            let earlier = run.ledger.spans().into_iter().map(|span| FaultId(span.id));
            for damage in earlier.filter(|it| disks.is_damaged(member, *it)) {
                run.cluster.disk_fault(member, damage, FileClass::Any);
            }
        }
    }
}
