//! Restarts members one by one, as an orchestrator does that does not wait for them to be ready.

use mettle_kinds::released::{ROLLING_RESTART, SWAP_SERVER};
use mettle_spec::PlannedAction;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use crate::action::registry::register;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::target::executable::processes;

register!(ROLLING_RESTART => restart_same);
register!(SWAP_SERVER => restart_swapped);

async fn restart_same(run: &RunContext, planned: &PlannedAction, group: &[Member]) {
    restart(run, planned, group, drop).await;
}

async fn restart_swapped(run: &RunContext, planned: &PlannedAction, group: &[Member]) {
    restart(run, planned, group, processes::swap).await;
}

async fn restart(
    run: &RunContext,
    planned: &PlannedAction,
    group: &[Member],
    while_down: fn(Member),
) {
    let (id, turn_ns) = (FaultId(planned.id), planned.duration_ns / group.len() as u64);
    for &member in group {
        let from_ns = run.environment.now_ns();
        if from_ns < run.spec.duration_ns && run.cluster.stop(member, id) {
            let since_ns = run.spec.duration_ns.min(from_ns + turn_ns / 2);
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
