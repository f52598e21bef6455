//! Power losses, and crashes at a probe. Both are available only in the simulator.

use std::time::Duration;

use madsim::time::TimeHandle;
use mettle_observe::observer::{Trap, TrapTarget};
use mettle_observe::wait::RunEvent;
use mettle_plans::inject::loss::Loss;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::{Crash, Fault, Group, ProcessFault, Target};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::clock;
use mettle_world::disk::Volume;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use crate::action::witness::skip_unwitnessed;
use crate::context::RunContext;
use crate::context::ledger::Effect;

pub(super) async fn power_loss(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    mut loss: Loss,
) {
    // An executable may never sync some directory, and these faults need file data.
    if !run.capabilities().syncs_directories
        && matches!(
            planned.fault,
            Fault::Process(ProcessFault::LostUnsynced | ProcessFault::TornWrite)
        )
    {
        loss.has_data_to_lose =
            |disks, member| disks.with(member, Volume::standing).unsynced_bytes > 0;
    }
    let sleep_until = |at_ns: u64| async move {
        clock::until(&TimeHandle::current(), at_ns).await;
    };
    loss.await_data(run, &run.environment.disk, &resolved.group, u64::MAX, sleep_until).await;
    let (from_ns, down_ns) = (Some(planned.at_ns), planned.duration_ns);
    mettle_plans::inject::power_loss(run, planned, resolved, &loss, from_ns, down_ns).await;
}

pub(super) fn crash_at(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    probe: &str,
    by: Crash,
    down_ns: u64,
) {
    let until_ns = (planned.at_ns + planned.duration_ns).min(run.spec.duration_ns);
    let whom = match planned.target {
        Target::Group(Group::Leader) => TrapTarget::Leader,
        Target::Group(Group::Follower) => TrapTarget::Follower,
        Target::Group(_) | Target::Both(_) | Target::Link(_) => {
            TrapTarget::Members(resolved.group.clone())
        }
    };
    let strike = {
        let (run, planned) = (run.clone(), planned.clone());
        let (id, policy) =
            (FaultId(planned.id), run.cluster.tolerated(Loss::any(run.spec.disk.unsynced).policy));
        Box::new(move |member: Member| {
            if by == Crash::PowerLoss && skip_unwitnessed(&run, planned.id, &[member], down_ns) {
                return;
            }
            let fenced = run.cluster.fence(member, |environment| match by {
                Crash::Kill => environment.kill(member),
                Crash::PowerLoss => drop(environment.power_loss(id, member, policy)),
            });
            if fenced.is_none() {
                return;
            }
            let resolved = ResolvedTarget { group: vec![member], rest: Vec::new(), link: false };
            let span = run.fault_begins(&planned, &resolved);
            run.ledger.effect(planned.id, Effect::Seen);
            run.ledger.healed(span, run.environment.now_ns() + down_ns);
            run.observer.happened(&RunEvent::Ended(planned.id));
            run.cluster.drop_tasks(member, Duration::from_nanos(down_ns));
        })
    };
    run.observer.set_trap(Trap { probe: probe.to_owned(), whom, until_ns, strike });
}
