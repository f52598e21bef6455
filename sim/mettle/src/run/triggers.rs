//! Lets a fault wait for the events of a run.

use mettle_plans::inject::start::{Events, involved};
use mettle_scenarios::fault::{Group, Trigger};
use mettle_world::member::Member;

use super::{Run, State};
use crate::scenario::WRITE_UNDER_WAY;

pub(super) struct Trap {
    pub(super) trigger: Trigger,
    /// The members whose events count; empty for all.
    pub(super) among: Vec<Member>,
}

impl State {
    /// Completes the waits for a matching trigger, and returns whether there was one.
    pub(super) fn raise(&mut self, matches: impl Fn(&Trigger) -> bool, by: Option<Member>) -> bool {
        let due = self.traps.due(by, |Trap { trigger, among }| {
            matches(trigger) && (among.is_empty() || by.is_some_and(|it| among.contains(&it)))
        });
        self.triggered.extend(&due);
        !due.is_empty()
    }
}

impl Run {
    pub(super) fn reach(&self, name: &'static str, member: Option<Member>) {
        let mut state = self.state();
        *state.probes.entry(name).or_default() += 1;
        if state.raise(|it| matches!(it, Trigger::Probe(probe) if probe == name), member) {
            self.world.notify();
        }
    }

    pub(super) async fn await_trap(
        &self,
        id: u32,
        trap: Trap,
        skip: u64,
        until_ns: u64,
    ) -> Option<()> {
        if matches!(&trap.trigger, Trigger::Probe(name) if name == WRITE_UNDER_WAY) {
            self.world.spawn(self.clone().sample_writes(id, until_ns));
        }
        self.state().traps.push(trap, skip, Some(id), id);
        self.during_traffic(until_ns, |state| state.triggered.contains(&id)).await;
        let mut state = self.state();
        state.traps.cancel(|waiting| *waiting == id);
        state.triggered.remove(&id).then_some(())
    }

    async fn during_traffic(&self, until_ns: u64, is_done: impl Fn(&State) -> bool) -> Option<()> {
        self.until(until_ns.min(self.plan.duration_ns), is_done).await.then_some(())
    }
}

impl Events for Run {
    async fn began(&self, id: u32, until_ns: u64) -> Option<()> {
        self.during_traffic(until_ns, |state| state.affected.contains_key(&id)).await
    }

    async fn ended(&self, id: u32, until_ns: u64) -> Option<()> {
        self.during_traffic(until_ns, |state| state.ended.contains(&id)).await
    }

    async fn triggered(&self, id: u32, trigger: Trigger, skip: u64, until_ns: u64) -> Option<()> {
        let planned = self.plan.faults.iter().find(|it| it.id == id)?;
        // A step that affects the previous step's members waits for an event of theirs.
        let is_own =
            planned.target.groups() == [Group::Struck] && matches!(trigger, Trigger::Probe(_));
        let among = if is_own { involved(self, planned) } else { Vec::new() };
        self.await_trap(id, Trap { trigger, among }, skip, until_ns).await
    }

    async fn elected(&self, until_ns: u64) -> Option<()> {
        self.during_traffic(until_ns, |state| state.leader(|_| true).is_some()).await
    }

    fn has_leader(&self) -> bool {
        let state = self.state();
        !self.knows_leaders(&state) || state.leader(|_| true).is_some()
    }

    fn raised_by(&self, id: u32) -> Option<Member> {
        self.state().traps.raised_by(id)
    }

    fn affected_by(&self, id: u32) -> Vec<Member> {
        self.state().affected.get(&id).cloned().unwrap_or_default()
    }
}
