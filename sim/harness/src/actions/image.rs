//! Faults that replace a disk's contents: wipe, swap, rollback, and loss of the WAL or the state file.

use mettle_scenarios::fault::{Fault, ImageFault};
use mettle_scenarios::plan::PlannedFault;

use crate::disk::{FileClass, Image};
use crate::effects::Effect;
use crate::member::Member;
use crate::observe::Damage;
use crate::run_context::RunContext;
use crate::stream::FaultId;
use crate::target::ResolvedTarget;
use mettle_plans::inject::disk::class;

/// Stops the members, replaces the contents of their disks, and restarts them after the fault's duration.
pub(super) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &ImageFault,
) {
    let disks = &run.environment.disk;
    match fault {
        ImageFault::Wipe => {
            replace(run, planned, resolved, |member| {
                disks.wipe(id(planned), member);
                // Many deployments pass `--initial-cluster-state existing` on every start.
                let mut stream = run.environment.streams.open("wiped", planned.id.into(), 0);
                if stream.below(2) == 0 {
                    run.cluster.joins(member);
                }
            })
            .await;
        }
        ImageFault::Lose { files } => {
            let class = class(*files);
            replace(run, planned, resolved, |member| disks.lose(id(planned), member, class)).await;
        }
        ImageFault::Rollback { age_ns } => {
            let group = &resolved.group;
            let images: Vec<Image> = group.iter().map(|member| disks.image(*member)).collect();
            run.sleep_until(run.environment.now_ns() + age_ns).await;
            let later = PlannedFault { at_ns: run.environment.now_ns(), ..planned.clone() };
            replace(run, &later, resolved, |member| {
                let place = group.iter().position(|other| *other == member);
                disks.roll_back(
                    id(planned),
                    member,
                    &images[place.expect("the member is in the group")],
                );
            })
            .await;
        }
        ImageFault::Swap => swap(run, planned, resolved).await,
    }
}

fn id(planned: &PlannedFault) -> FaultId {
    FaultId(planned.id)
}

/// Swaps the disks of the first two target members.
async fn swap(run: &RunContext, planned: &PlannedFault, resolved: &ResolvedTarget) {
    let [first, second, ..] = resolved.group[..] else { return };
    let pair = ResolvedTarget { group: vec![first, second], ..resolved.clone() };
    let mut exchanged = false;
    replace(run, planned, &pair, |member| {
        let disks = &run.environment.disk;
        if !std::mem::replace(&mut exchanged, true) {
            disks.swap(id(planned), first, second);
        }
        // Corrupt sectors move with their disk, and so does the fault that explains them.
        for fault in run
            .ledger
            .spans()
            .iter()
            .map(|it| FaultId(it.id))
            .filter(|it| disks.is_damaged(member, *it))
        {
            run.cluster.disk_fault(member, fault, FileClass::Any);
        }
    })
    .await;
}

/// Stops the members, calls `work` to replace each disk's contents, and restarts them after the fault's duration.
async fn replace(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    mut work: impl FnMut(Member),
) {
    let id = id(planned);
    let files = match &planned.fault {
        Fault::Image(ImageFault::Lose { files }) => class(*files),
        _ => FileClass::Any,
    };
    let taken = resolved.group.iter().copied().filter(|m| run.cluster.take_down(*m, id));
    let down: Vec<Member> = taken.collect();
    if down.len() < resolved.group.len() {
        // The supervisor has given up on a target member: change no disk, and restart the others.
        for member in &down {
            run.cluster.release(*member, id);
        }
        return;
    }
    for member in &down {
        if files.covers(FileClass::Wal) {
            run.observer.disk_damaged(*member, Damage::Once);
        }
        run.cluster.disk_fault(*member, id, files);
    }
    for member in &down {
        work(*member);
    }
    let span = run.fault_begins(planned, resolved);
    run.sleep_until(planned.at_ns + planned.duration_ns).await;
    for member in &down {
        if run.environment.disk.effect_on(*member, id).disks_replaced > 0 {
            let since_ns = run.environment.now_ns();
            run.ledger.effect(planned.id, Effect::Started { member: *member, since_ns });
        }
        run.cluster.release(*member, id);
    }
    run.fault_ends(planned, span);
}
