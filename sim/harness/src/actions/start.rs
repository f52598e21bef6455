//! Waits for a fault's start conditions: its time, its trigger, and a leader if it targets one.

use mettle_scenarios::fault::{Group, Start};
use mettle_scenarios::plan::PlannedFault;
use tokio::sync::oneshot;

use crate::observe::RunEvent;
use crate::run_context::RunContext;

/// Maximum time that a fault which targets the leader waits for an election (ns).
const LEADER_TIMEOUT_NS: u64 = 3_000_000_000;

/// Waits until a fault is due. Returns it with its actual start time, or `None` if its trigger never fires.
pub(crate) async fn begin(run: &RunContext, planned: PlannedFault) -> Option<PlannedFault> {
    let Some(start) = &planned.start else {
        run.sleep_until(planned.at_ns).await;
        return Some(with_leader(run, planned).await);
    };
    if waited(run, &planned, start).await.is_none() {
        let trigger = start.after.as_ref().map(|it| format!("`{it}`"));
        let awaited = trigger.as_deref().unwrap_or("the previous step");
        let reason = format!("it was still waiting for {awaited} or its delay when its time ended");
        run.ledger.explain(planned.id, &reason);
        return None;
    }
    Some(with_leader(run, PlannedFault { at_ns: run.environment.now_ns(), ..planned }).await)
}

/// Waits for the previous step, then for the trigger, then for the delay.
async fn waited(run: &RunContext, planned: &PlannedFault, start: &Start) -> Option<()> {
    let Start { follows, after, skip, delay_ns, until_ns } = start;
    let before = follows.map(|id| match after {
        Some(_) => RunEvent::Began(id),
        None => RunEvent::Ended(id),
    });
    match before {
        // Register the wait immediately, because the previous step may start at once.
        Some(before) => notified(run, run.observer.wait_for(before), *until_ns).await?,
        None => run.sleep_until(planned.at_ns).await,
    }
    if let Some(trigger) = after {
        let happens = run.observer.wait_for_trigger(planned.id, trigger.clone(), *skip);
        notified(run, happens, *until_ns).await?;
    }
    run.sleep_until(run.environment.now_ns() + delay_ns).await;
    (run.environment.now_ns() < run.plan.duration_ns).then_some(())
}

/// Waits for a notification. Returns `None` if `until_ns` is reached first.
async fn notified(run: &RunContext, signal: oneshot::Receiver<()>, until_ns: u64) -> Option<()> {
    tokio::select! {
        biased;
        signal = signal => signal.ok(),
        () = run.sleep_until(until_ns) => None,
    }
}

/// If the fault targets the leader and none is running, waits for an election up to a timeout. A fault that still has
/// no target is skipped later.
async fn with_leader(run: &RunContext, planned: PlannedFault) -> PlannedFault {
    let aimed = planned.target.groups().contains(&Group::Leader);
    if !aimed || run.observer.leader().is_some_and(|it| run.cluster.running().contains(&it)) {
        return planned;
    }
    let elected = RunEvent::Trigger(mettle_scenarios::fault::Trigger::LeaderElected);
    let until_ns = run.environment.now_ns() + LEADER_TIMEOUT_NS;
    notified(run, run.observer.wait_for(elected), until_ns).await;
    PlannedFault { at_ns: run.environment.now_ns(), ..planned }
}
