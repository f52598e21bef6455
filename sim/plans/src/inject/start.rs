//! Waits for a fault's start conditions: its time, its trigger, and a leader if it targets one.

use mettle_scenarios::fault::{Group, Start, Trigger};
use mettle_scenarios::plan::PlannedFault;

use super::Run;
use crate::member::Member;

/// Maximum time that a fault which targets the leader waits for an election (ns).
const LEADER_TIMEOUT_NS: u64 = 3_000_000_000;

/// A run whose events a fault can wait for. Each wait gives `None` at `until_ns`, or at the end of the traffic.
pub trait Events: Run {
    /// Waits until fault `id` begins.
    fn began(&self, id: u32, until_ns: u64) -> impl Future<Output = Option<()>>;
    /// Waits until fault `id` ends.
    fn ended(&self, id: u32, until_ns: u64) -> impl Future<Output = Option<()>>;
    /// Waits for the trigger of fault `id`, after `skip` earlier occurrences.
    fn triggered(
        &self,
        id: u32,
        trigger: Trigger,
        skip: u64,
        until_ns: u64,
    ) -> impl Future<Output = Option<()>>;
    /// Waits for an election.
    fn elected(&self, until_ns: u64) -> impl Future<Output = Option<()>>;
    /// Returns whether the target `leader` matches a running member.
    fn has_leader(&self) -> bool;
    /// Returns the member that raised the trigger of fault `id`, if one did.
    fn raised_by(&self, id: u32) -> Option<Member>;
    /// Returns the members that fault `id` has affected.
    fn affected_by(&self, id: u32) -> Vec<Member>;
}

/// Waits until a fault is due. Returns its actual start time (ns), or `None` if its trigger never fires.
pub async fn due(run: &impl Events, planned: &PlannedFault) -> Option<u64> {
    let mut at_ns = planned.at_ns;
    if let Some(start) = &planned.start {
        await_conditions(run, planned, start).await?;
        at_ns = run.now_ns();
    } else {
        run.sleep_until(at_ns).await;
    }
    let is_aimed = planned.target.groups().contains(&Group::Leader);
    if is_aimed && !run.has_leader() {
        // A fault that still has no target is skipped later.
        run.elected(run.now_ns() + LEADER_TIMEOUT_NS).await;
        at_ns = run.now_ns();
    }
    Some(at_ns)
}

/// Waits for the previous step, then for the trigger, then for the delay.
async fn await_conditions(run: &impl Events, planned: &PlannedFault, start: &Start) -> Option<()> {
    let Start { follows, after, skip, delay_ns, until_ns } = start;
    match *follows {
        // Register the wait immediately, because the previous step may start at once.
        Some(id) if after.is_some() => run.began(id, *until_ns).await?,
        Some(id) => run.ended(id, *until_ns).await?,
        None => run.sleep_until(planned.at_ns).await,
    }
    if let Some(trigger) = after {
        run.triggered(planned.id, trigger.clone(), *skip, *until_ns).await?;
    }
    run.sleep_until(run.now_ns() + delay_ns).await;
    (run.now_ns() < run.plan().duration_ns).then_some(())
}

/// Returns the members affected by the fault's earlier steps and by the fault that triggered it. For a fault that is
/// no step, that includes the member that raised its trigger.
pub fn involved(run: &impl Events, planned: &PlannedFault) -> Vec<Member> {
    let mut members = Vec::new();
    let mut follows = planned.start.as_ref().and_then(|start| start.follows);
    if follows.is_none() {
        members.extend(run.raised_by(planned.id));
    }
    while let Some(id) = follows {
        members.extend(run.affected_by(id));
        let before = run.plan().faults.iter().find(|other| other.id == id);
        follows = before.and_then(|before| before.start.as_ref()?.follows);
    }
    if let Some(Trigger::Fault(name)) = planned.trigger() {
        let named = run.plan().faults.iter().filter(|other| other.name.as_ref() == Some(name));
        members.extend(named.flat_map(|other| run.affected_by(other.id)));
    }
    members.sort_unstable();
    members.dedup();
    members
}
