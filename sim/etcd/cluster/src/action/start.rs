//! Lets the shared scheduler run a fault: wait for the events of a run, take a turn, and find its target.

use mettle_observe::wait::RunEvent;
use mettle_plans::inject::Scheduler;
use mettle_plans::inject::start::Events;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::Trigger;
#[cfg(madsim)]
use mettle_scenarios::fault::{Fault, Group, Target};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;
use tokio::sync::oneshot;

use super::registry::{self, Turn};
use crate::context::RunContext;

impl Scheduler for RunContext {
    type Planned = PlannedFault;
    type Turn = Turn;

    async fn await_start(&self, planned: PlannedFault) -> Option<PlannedFault> {
        if let Some(at_ns) = mettle_plans::inject::start::due(self, &planned).await {
            #[cfg(madsim)]
            let at_ns = await_restart(self, &planned).await.unwrap_or(at_ns);
            return Some(PlannedFault { at_ns, ..planned });
        }
        let awaited = match planned.trigger() {
            Some(trigger) => format!("`{trigger}`"),
            None => "the previous step".to_owned(),
        };
        let reason = format!("it was still waiting for {awaited} or its delay when its time ended");
        self.ledger.explain(planned.id, &reason);
        None
    }

    async fn admit(&self, planned: &PlannedFault) -> Option<Turn> {
        Some((registry::of(&planned.fault).scheduling.admit)(self).await)
    }

    fn resolve(&self, planned: &PlannedFault) -> Option<ResolvedTarget> {
        // A fault of a client process affects no member.
        if cfg!(madsim) && planned.target.client().is_some() {
            return Some(ResolvedTarget { group: Vec::new(), rest: Vec::new(), link: false });
        }
        let resolved = (registry::of(&planned.fault).scheduling.resolve)(self, planned);
        resolved.inspect_err(|reason| super::skip(self, planned.id, reason)).ok()
    }

    async fn inject(&self, planned: PlannedFault, resolved: ResolvedTarget, turn: Turn) {
        super::inject(self.clone(), planned, resolved, turn).await;
    }
}

/// If a fault targets members that earlier faults hit, and all are down, waits for as long as the fault may until one
/// restarts. Returns the time if it waited.
#[cfg(madsim)]
async fn await_restart(run: &RunContext, planned: &PlannedFault) -> Option<u64> {
    let (until_ns, struck) =
        (planned.start.as_ref()?.until_ns, mettle_plans::inject::start::involved(run, planned));
    let waits = planned.target == Target::Group(Group::Struck)
        && !struck.is_empty()
        && !planned.fault.kind().targets.strikes_stopped
        && !matches!(planned.fault, Fault::Maintenance(_));
    let mut now_ns = None;
    while waits && !run.cluster.running().iter().any(|it| struck.contains(it)) {
        tokio::select! {
            biased;
            () = run.sleep_until(until_ns) => return Some(run.now_ns()),
            () = run.cluster.next_start() => {}
        }
        now_ns = Some(run.now_ns());
    }
    now_ns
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
