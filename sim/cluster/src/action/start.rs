//! Lets the shared scheduler run a fault: wait for the events of a run, take a turn, and find its target.

use mettle_faults::Scheduler;
#[cfg(madsim)]
pub(crate) use mettle_faults::begin;
use mettle_observe::wait::RunEvent;
use mettle_plans::inject::start::Events;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::Trigger;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;
use tokio::sync::oneshot;

use crate::context::RunContext;

/// Keeps maintenance actions from starting until it is dropped.
pub(super) type Turn = Box<dyn Send>;

impl Scheduler for RunContext {
    type Turn = Turn;

    fn missed(&self, planned: &PlannedFault) {
        let trigger = planned.with_probe_names().trigger().map(|it| format!("`{it}`"));
        let awaited = trigger.as_deref().unwrap_or("the previous step");
        let reason = format!("it was still waiting for {awaited} or its delay when its time ended");
        self.ledger.explain(planned.id, &reason);
    }

    #[cfg(madsim)]
    async fn admit(&self, planned: &PlannedFault) -> Option<Turn> {
        let turn = super::operator::maintenance::shared_turn(self, planned).await;
        Some(Box::new(turn))
    }

    #[cfg(not(madsim))]
    async fn admit(&self, _: &PlannedFault) -> Option<Turn> {
        Some(Box::new(()))
    }

    fn resolve(&self, planned: &PlannedFault) -> Option<ResolvedTarget> {
        // A fault of a client process affects no member.
        if cfg!(madsim) && planned.target.client().is_some() {
            return Some(ResolvedTarget { group: Vec::new(), rest: Vec::new(), link: false });
        }
        super::resolve(self, planned).inspect_err(|reason| super::skip(self, planned, reason)).ok()
    }

    async fn inject(&self, planned: PlannedFault, resolved: ResolvedTarget, turn: Turn) {
        super::inject(self.clone(), planned, resolved, turn).await;
    }
}

impl Events for RunContext {
    fn began(&self, id: u32, until_ns: u64) -> impl Future<Output = Option<()>> {
        self.event(RunEvent::Began(id), until_ns)
    }

    fn ended(&self, id: u32, until_ns: u64) -> impl Future<Output = Option<()>> {
        self.event(RunEvent::Ended(id), until_ns)
    }

    fn triggered(
        &self,
        id: u32,
        trigger: Trigger,
        skip: u64,
        until_ns: u64,
    ) -> impl Future<Output = Option<()>> {
        self.trigger(id, trigger, skip, until_ns)
    }

    fn elected(&self, until_ns: u64) -> impl Future<Output = Option<()>> {
        self.event(RunEvent::Trigger(Trigger::LeaderElected), until_ns)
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

/// Each wait begins at the call, not at the first poll.
impl RunContext {
    /// Waits for the next occurrence of an event. Returns `None` if `until_ns` is reached first.
    pub fn event(
        &self,
        event: RunEvent,
        until_ns: u64,
    ) -> impl Future<Output = Option<()>> + use<> {
        notified(self.clone(), self.observer.wait_for(event), until_ns)
    }

    /// Like [`RunContext::event`], for the trigger of fault `id` after `skip` earlier occurrences.
    pub fn trigger(
        &self,
        id: u32,
        trigger: Trigger,
        skip: u64,
        until_ns: u64,
    ) -> impl Future<Output = Option<()>> + use<> {
        notified(self.clone(), self.observer.wait_for_trigger(id, trigger, skip), until_ns)
    }
}

/// Waits for a notification. Returns `None` if `until_ns` is reached first.
async fn notified(run: RunContext, signal: oneshot::Receiver<()>, until_ns: u64) -> Option<()> {
    tokio::select! {
        biased;
        signal = signal => signal.ok(),
        () = run.sleep_until(until_ns) => None,
    }
}
