//! Process and machine faults: kill, graceful stop, pause, CPU throttling, crash loop and power loss.

#[cfg(madsim)]
mod crash_point;
#[cfg(madsim)]
mod internal;
mod lifecycle;
#[cfg(madsim)]
mod power;

use mettle_scenarios::fault::ProcessFault;
use mettle_scenarios::plan::PlannedFault;

#[cfg(madsim)]
use crate::cluster::Cluster;
use crate::effects::Effect;
#[cfg(not(madsim))]
use crate::machine::Cluster;
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::FaultId;
use crate::target::ResolvedTarget;
#[cfg(madsim)]
use mettle_plans::inject::loss::Loss;

/// Injects the fault, and restarts or resumes the members after its duration.
pub(super) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &ProcessFault,
) {
    match fault {
        ProcessFault::Kill => kill(run, planned, resolved).await,
        #[cfg(madsim)]
        ProcessFault::PowerLoss { unsynced } | ProcessFault::PowerLossMany { unsynced } => {
            power::power_loss(run, planned, resolved, Loss::any(*unsynced)).await;
        }
        #[cfg(madsim)]
        ProcessFault::LostUnsynced => {
            power::power_loss(run, planned, resolved, Loss::of_sectors(run, planned)).await;
        }
        #[cfg(madsim)]
        ProcessFault::TornWrite => {
            power::power_loss(run, planned, resolved, Loss::torn(run, planned)).await;
        }
        #[cfg(madsim)]
        ProcessFault::LostRename => {
            power::power_loss(run, planned, resolved, Loss::of_names()).await;
        }
        ProcessFault::CrashLoop { up_ns, down_ns } => {
            let times = lifecycle::Loop { up_ns: *up_ns, down_ns: *down_ns };
            lifecycle::crash_loop(run, planned, resolved, times).await;
        }
        ProcessFault::Stop => lifecycle::stop(run, planned, resolved).await,
        ProcessFault::SlowCpu { share_permille, period_ns } => {
            let quota = lifecycle::Quota { share_permille: *share_permille, period_ns: *period_ns };
            lifecycle::slow_cpu(run, planned, resolved, quota).await;
        }
        ProcessFault::Pause => freeze(run, planned, resolved, Cluster::pause).await,
        #[cfg(madsim)]
        ProcessFault::Suspend => freeze(run, planned, resolved, Cluster::suspend).await,
        #[cfg(madsim)]
        ProcessFault::CrashAt { probe, by, down_ns } => {
            power::crash_at(run, planned, resolved, probe, *by, *down_ns);
        }
        #[cfg(madsim)]
        &ProcessFault::CrashPoint { operation, again, unsynced, down_ns } => {
            let member = one_of(run, planned, resolved);
            let point = crash_point::CrashPoint { run, planned, member, unsynced, down_ns };
            point.inject(operation, again).await;
        }
        #[cfg(madsim)]
        ProcessFault::StallTask { task, stall_ns } => {
            internal::stall(run, planned, resolved, *task, *stall_ns).await;
        }
        #[cfg(madsim)]
        ProcessFault::AlterState { part } => {
            internal::alter(run, planned, one_of(run, planned, resolved), *part).await;
        }
        #[cfg(not(madsim))]
        ProcessFault::PowerLoss { .. }
        | ProcessFault::PowerLossMany { .. }
        | ProcessFault::LostUnsynced
        | ProcessFault::TornWrite
        | ProcessFault::LostRename
        | ProcessFault::Suspend
        | ProcessFault::CrashAt { .. }
        | ProcessFault::CrashPoint { .. }
        | ProcessFault::StallTask { .. }
        | ProcessFault::AlterState { .. } => {
            unreachable!("`can_do` rejects this fault for real processes")
        }
    }
}

/// Draws the member for a fault that affects only one of its targets.
#[cfg(madsim)]
fn one_of(run: &RunContext, planned: &PlannedFault, resolved: &ResolvedTarget) -> Member {
    let mut stream = run.environment.streams.open("one of the targets", planned.id.into(), 0);
    resolved.group[stream.below(resolved.group.len() as u64) as usize]
}

async fn kill(run: &RunContext, planned: &PlannedFault, resolved: &ResolvedTarget) {
    let group = &resolved.group;
    let id = FaultId(planned.id);
    let dead: Vec<Member> =
        group.iter().copied().filter(|member| run.cluster.kill(*member, id)).collect();
    if dead.is_empty() {
        return;
    }
    let span = run.fault_begins(planned, resolved);
    run.sleep_until(planned.at_ns + planned.duration_ns).await;
    raise(run, planned, &dead);
    run.fault_ends(planned, span);
}

/// Restarts the killed members. The fault counts as effective once one of them responds to a client.
fn raise(run: &RunContext, planned: &PlannedFault, dead: &[Member]) {
    for member in dead {
        run.cluster.release(*member, FaultId(planned.id));
        let since_ns = run.environment.now_ns();
        run.ledger.effect(planned.id, Effect::Served { member: *member, since_ns });
    }
}

/// Pauses the members for the fault's duration. `freeze_one` pauses one member, and returns whether it was running.
async fn freeze(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    freeze_one: fn(&Cluster, Member, FaultId) -> bool,
) {
    let group = &resolved.group;
    let id = FaultId(planned.id);
    let frozen: Vec<Member> =
        group.iter().copied().filter(|member| freeze_one(&run.cluster, *member, id)).collect();
    if frozen.is_empty() {
        return;
    }
    let span = run.fault_begins(planned, resolved);
    let from_ns = run.environment.now_ns();
    let (leader, changes) = (run.observer.leader(), run.observer.leader_changes());
    let led = leader.is_some_and(|leader| frozen.contains(&leader));
    run.sleep_until(planned.at_ns + planned.duration_ns).await;
    let to_ns = run.environment.now_ns();
    // Count an election as an effect only if the paused member was the leader.
    if led && run.observer.leader_changes() > changes {
        run.ledger.effect(planned.id, Effect::Seen);
    }
    for member in frozen {
        run.cluster.resume(member, id);
        run.ledger.effect(planned.id, Effect::Missed { member, from_ns, to_ns });
    }
    run.fault_ends(planned, span);
}
