//! Lets a fault wait for the events of a run.

use mettle_observe::wait::RunEvent;
use mettle_plans::inject::start::{Events, due};
use mettle_scenarios::fault::Trigger;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;
use tokio::sync::oneshot;

use crate::context::RunContext;

/// Waits until a fault is due. Returns it with its actual start time, or `None` if its trigger never fires.
pub(crate) async fn begin(run: &RunContext, planned: PlannedFault) -> Option<PlannedFault> {
    let Some(at_ns) = due(run, &planned).await else {
        let trigger = planned.with_probe_names().trigger().map(|it| format!("`{it}`"));
        let awaited = trigger.as_deref().unwrap_or("the previous step");
        let reason = format!("it was still waiting for {awaited} or its delay when its time ended");
        run.ledger.explain(planned.id, &reason);
        return None;
    };
    Some(PlannedFault { at_ns, ..planned })
}

impl Events for RunContext {
    fn began(&self, id: u32, until_ns: u64) -> impl Future<Output = Option<()>> {
        notified(self, self.observer.wait_for(RunEvent::Began(id)), until_ns)
    }

    fn ended(&self, id: u32, until_ns: u64) -> impl Future<Output = Option<()>> {
        notified(self, self.observer.wait_for(RunEvent::Ended(id)), until_ns)
    }

    fn triggered(
        &self,
        id: u32,
        trigger: Trigger,
        skip: u64,
        until_ns: u64,
    ) -> impl Future<Output = Option<()>> {
        notified(self, self.observer.wait_for_trigger(id, trigger, skip), until_ns)
    }

    fn elected(&self, until_ns: u64) -> impl Future<Output = Option<()>> {
        notified(self, self.observer.wait_for(RunEvent::Trigger(Trigger::LeaderElected)), until_ns)
    }

    fn has_leader(&self) -> bool {
        self.observer.leader().is_some_and(|it| self.cluster.running().contains(&it))
    }

    fn raised_by(&self, id: u32) -> Option<Member> {
        self.observer.raised_by(id)
    }

    fn affected_by(&self, id: u32) -> Vec<Member> {
        self.ledger.struck(id)
    }
}

/// Waits for a notification. Returns `None` if `until_ns` is reached first.
async fn notified(run: &RunContext, signal: oneshot::Receiver<()>, until_ns: u64) -> Option<()> {
    tokio::select! {
        biased;
        signal = signal => signal.ok(),
        () = run.sleep_until(until_ns) => None,
    }
}
