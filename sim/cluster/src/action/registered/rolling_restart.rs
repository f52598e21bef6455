//! Restarts members one by one, as an orchestrator does that does not wait for them to be ready.

use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::Action;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::target::executable::processes;

pub(super) const ACTION: Action = Action {
    name: "rolling_restart",
    run: |run, planned, group| Box::pin(restart(run, planned, group, drop)),
};

pub(super) const SWAP_SERVER: Action = Action {
    name: "swap_server",
    run: |run, planned, group| Box::pin(restart(run, planned, group, processes::swap)),
};

async fn restart(
    run: &RunContext,
    planned: &PlannedFault,
    group: &[Member],
    while_down: fn(Member),
) {
    let (id, turn_ns) = (FaultId(planned.id), planned.duration_ns / group.len() as u64);
    for &member in group {
        let from_ns = run.environment.now_ns();
        if from_ns < run.plan.duration_ns && run.cluster.stop(member, id) {
            let since_ns = run.plan.duration_ns.min(from_ns + turn_ns / 2);
            run.ledger.exempt_outage(member, from_ns..since_ns, "stop");
            run.sleep_until(since_ns).await;
            run.cluster.kill(member, id);
            while_down(member);
            run.cluster.release(member, id);
            run.ledger.effect(planned.id, Effect::Served { member, since_ns });
        }
        run.sleep_until(from_ns + turn_ns).await;
    }
}
