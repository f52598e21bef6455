//! Process and machine faults: kill, graceful stop, pause, CPU throttling, crash loop and power loss.

#[cfg(madsim)]
mod crash_point;
#[cfg(madsim)]
mod internal;
#[cfg(madsim)]
mod power;

use mettle_plans::inject::interrupt;
#[cfg(madsim)]
use mettle_plans::inject::loss::Loss;
use mettle_plans::inject::process;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::ProcessFault;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use crate::context::RunContext;
use crate::context::ledger::Effect;

/// Injects the fault, and restarts or resumes the members after its duration.
pub(super) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    fault: &ProcessFault,
) {
    #[cfg(madsim)]
    if let Some(loss) = Loss::of(run, planned, fault) {
        return power::power_loss(run, planned, resolved, loss).await;
    }
    let id = FaultId(planned.id);
    match fault {
        ProcessFault::Kill => {
            process::kill(run, planned, resolved, |member| expect_service(run, planned, member))
                .await;
        }
        &ProcessFault::CrashLoop { up_ns, down_ns } => {
            process::crash_loop(run, planned, resolved, up_ns, down_ns).await;
        }
        ProcessFault::Stop => stop(run, planned, resolved).await,
        &ProcessFault::SlowCpu { share_permille, period_ns } => {
            let from_ns = run.environment.now_ns();
            process::throttle(run, planned, resolved, share_permille, period_ns).await;
            let (to_ns, least_ns) = (run.environment.now_ns(), period_ns / 2);
            for &member in &resolved.group {
                run.ledger.effect(planned.id, Effect::Slowed { member, from_ns, to_ns, least_ns });
            }
        }
        ProcessFault::Pause => freeze(run, planned, resolved, |it| run.cluster.pause(it, id)).await,
        #[cfg(madsim)]
        ProcessFault::Suspend => {
            freeze(run, planned, resolved, |it| run.cluster.suspend(it, id)).await;
        }
        #[cfg(madsim)]
        ProcessFault::CrashAt { probe, by, down_ns } => {
            power::crash_at(run, planned, resolved, probe, *by, *down_ns);
        }
        #[cfg(madsim)]
        &ProcessFault::CrashPoint { operation, again, unsynced, down_ns } => {
            let member = one_of(run, planned, resolved);
            mettle_plans::inject::crash_point(
                run,
                planned,
                member,
                [operation, again],
                unsynced,
                down_ns,
            )
            .await;
        }
        #[cfg(madsim)]
        ProcessFault::StallTask { task, stall_ns } => {
            internal::stall(run, planned, resolved, *task, *stall_ns).await;
        }
        #[cfg(madsim)]
        ProcessFault::AlterState { part } => {
            internal::alter(run, planned, one_of(run, planned, resolved), *part).await;
        }
        ProcessFault::PowerLoss { .. }
        | ProcessFault::PowerLossMany { .. }
        | ProcessFault::LostUnsynced
        | ProcessFault::TornWrite
        | ProcessFault::LostRename => {
            unreachable!("a power loss was injected above, or rejected by `can_inject`")
        }
        #[cfg(not(madsim))]
        _ => unreachable!("`can_inject` rejects this fault for real processes"),
    }
}

/// Draws the member for a fault that affects only one of its targets.
#[cfg(madsim)]
fn one_of(run: &RunContext, planned: &PlannedFault, resolved: &ResolvedTarget) -> Member {
    let mut stream = run.environment.streams.open("one of the targets", planned.id.into(), 0);
    resolved.group[stream.below(resolved.group.len() as u64) as usize]
}

/// Requests a graceful stop, and restarts the members after the fault's duration. Kills any that are still running.
async fn stop(run: &RunContext, planned: &PlannedFault, resolved: &ResolvedTarget) {
    let id = FaultId(planned.id);
    let restart = |member: Member| {
        let stopped = !run.cluster.kill(member, id);
        run.cluster.release(member, id);
        if stopped {
            expect_service(run, planned, member);
        }
    };
    interrupt(run, planned, resolved, |member| run.cluster.stop(member, id), restart).await;
}

/// Counts the fault as effective once the restarted member responds to a client.
pub(super) fn expect_service(run: &RunContext, planned: &PlannedFault, member: Member) {
    let since_ns = run.environment.now_ns();
    run.ledger.effect(planned.id, Effect::Served { member, since_ns });
}

/// Pauses the members for the fault's duration. `freeze_one` pauses one member, and returns whether it was running.
async fn freeze(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    freeze_one: impl Fn(Member) -> bool,
) {
    let from_ns = run.environment.now_ns();
    let (leader, changes) = (run.observer.leader(), run.observer.leader_changes());
    let resume = |member| {
        // Count an election as an effect only if the paused member was the leader.
        if leader == Some(member) && run.observer.leader_changes() > changes {
            run.ledger.effect(planned.id, Effect::Seen);
        }
        run.cluster.resume(member, FaultId(planned.id));
        let to_ns = run.environment.now_ns();
        run.ledger.effect(planned.id, Effect::Missed { member, from_ns, to_ns });
    };
    interrupt(run, planned, resolved, freeze_one, resume).await;
}
