//! Runs each planned fault: waits for its start, resolves its target, and injects it.

use mettle_plans::inject::{self, Run as _, clock, cut, disk, link, network};
use mettle_plans::target::{ClusterView, ResolvedTarget};
use mettle_reports::timeline::FaultSpan;
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{DiskFault, Fault, Group, ImageFault, Start, Trigger};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use mettle_world::net::NetHandle;
use mettle_world::stream::{FaultId, Streams};
use mettle_world::trace::Kind;

use super::Run;
use super::state::Trap;

/// How long a fault that targets the leader waits for one (ns).
const LEADER_TIMEOUT_NS: u64 = 3 * SECOND;

impl Run {
    pub(super) async fn fault(self, planned: PlannedFault) {
        let Some(struck) = self.await_start(&planned).await else { return };
        let has_leaders = !self.state().timeline.leaders.is_empty();
        if has_leaders && planned.target.groups().contains(&Group::Leader) {
            let until_ns = (self.now_ns() + LEADER_TIMEOUT_NS).min(self.plan.duration_ns);
            self.until(until_ns, |state| state.leader().is_some()).await;
        }
        // `why` continues a run without its later faults.
        if self.now_ns() >= self.plan.duration_ns || self.world.streams.has_forked(self.now_ns()) {
            return;
        }
        let planned = &PlannedFault { at_ns: self.now_ns(), ..planned };
        let Some(resolved) = &self.resolve(planned, struck) else {
            self.state().skipped.insert(planned.id);
            return;
        };
        match &planned.fault {
            Fault::Network(fault) => network::run(&self, planned, resolved, fault).await,
            Fault::Cut(fault) => cut::run(&self, planned, resolved, fault).await,
            Fault::Link(fault) => link::run(&self, planned, resolved, fault).await,
            Fault::Clock(fault) => {
                clock::run(&self, &self.world.clocks, planned, resolved, fault).await;
            }
            Fault::Disk(fault) => self.disk_fault(planned, resolved, fault).await,
            Fault::Image(fault) => self.image_fault(planned, resolved, fault).await,
            Fault::Process(fault) => self.process_fault(planned, resolved, fault).await,
            Fault::Client(_) | Fault::Operator(_) | Fault::Maintenance(_) => {
                unreachable!("the plan was validated")
            }
        }
    }

    /// Waits for the previous step, the trigger and the delay. Returns the members that those involved.
    async fn await_start(&self, planned: &PlannedFault) -> Option<Vec<Member>> {
        self.sleep_until(planned.at_ns).await;
        let Some(Start { follows, after, skip, delay_ns, until_ns }) = &planned.start else {
            return Some(Vec::new());
        };
        let mut struck = Vec::new();
        if let Some(id) = follows {
            let is_due = |state: &super::State| {
                if after.is_some() {
                    state.struck.contains_key(id)
                } else {
                    state.ended.contains(id)
                }
            };
            self.until(*until_ns, is_due).await.then_some(())?;
            struck.extend(&self.state().struck[id]);
        }
        if let Some(trigger) = after {
            // A step that affects the previous step's members waits for an event of theirs.
            let is_own =
                planned.target.groups() == [Group::Struck] && matches!(trigger, Trigger::Probe(_));
            let trap = Trap {
                trigger: trigger.clone(),
                among: if is_own { struck.clone() } else { Vec::new() },
                skip: *skip,
                sprung: None,
            };
            let raisers = self.await_trap(planned.id, trap, *until_ns).await?;
            if follows.is_none() || matches!(trigger, Trigger::Fault(_)) {
                struck.extend(raisers);
            }
        }
        self.sleep_until(self.now_ns() + delay_ns).await;
        Some(struck)
    }

    /// Returns the members that sprang the trap, or `None` at `until_ns`.
    pub(super) async fn await_trap(
        &self,
        id: u32,
        trap: Trap,
        until_ns: u64,
    ) -> Option<Vec<Member>> {
        self.state().traps.insert(id, trap);
        self.until(until_ns.min(self.plan.duration_ns), |state| state.traps[&id].sprung.is_some())
            .await;
        self.state().traps.remove(&id)?.sprung
    }

    /// Returns `None` if no member matches the target, or the fault budget forbids the damage.
    fn resolve(&self, planned: &PlannedFault, struck: Vec<Member>) -> Option<ResolvedTarget> {
        let (mut state, members) =
            (self.state(), Member::all(self.plan.members).collect::<Vec<_>>());
        let candidates = if planned.fault.kind().targets.strikes_stopped {
            members.clone()
        } else {
            state.running()
        };
        let mut leader = state.leader();
        if state.timeline.leaders.is_empty() && planned.target.groups().contains(&Group::Leader) {
            let drawn = self
                .world
                .streams
                .open("any leader", planned.id.into(), 0)
                .below(candidates.len() as u64);
            leader = candidates.get(drawn as usize).copied();
            state.has_guessed_leader |= self.plan.members > 1;
        }
        let running = if planned.fault.damages() {
            self.budget.open_to(&candidates)
        } else {
            candidates.clone()
        };
        let view = ClusterView { streams: self.world.streams, members, running, leader, struck };
        let mut resolved = view.resolve(planned.id, planned.target)?;
        if planned.fault == Fault::Image(ImageFault::Swap) {
            resolved = view.with_partner(planned.id, resolved, &candidates)?;
        }
        if planned.fault.damages() {
            self.budget.damage(&resolved.group, &[]).ok()?;
        }
        Some(resolved)
    }

    async fn disk_fault(
        &self,
        planned: &PlannedFault,
        resolved: &ResolvedTarget,
        fault: &DiskFault,
    ) {
        for member in &resolved.group {
            disk::inject(&self.world.disk, FaultId(planned.id), *member, fault);
        }
        let span = self.fault_begins(planned, resolved);
        if !disk::is_at_rest(fault) {
            self.sleep_until(planned.at_ns + planned.duration_ns).await;
            self.world.disk.heal(FaultId(planned.id));
        }
        self.fault_ends(planned, span);
    }

    /// Corruption may be read long after its fault, so its effect is known only at the end.
    pub(super) fn count_disk_effects(&self) {
        for planned in &self.plan.faults {
            if matches!(&planned.fault, Fault::Disk(fault) if disk::has_effect(fault)(self.world.disk.effect(FaultId(planned.id))))
            {
                self.had_effect(planned);
            }
        }
    }
}

impl inject::Run for Run {
    /// The index in the timeline.
    type Span = usize;
    type Net = NetHandle;

    fn plan(&self) -> &Plan {
        &self.plan
    }

    fn streams(&self) -> Streams {
        self.world.streams
    }

    fn net(&self) -> &NetHandle {
        &self.world.net
    }

    fn running(&self) -> Vec<Member> {
        self.state().running()
    }

    fn now_ns(&self) -> u64 {
        self.world.now_ns()
    }

    async fn sleep_until(&self, at_ns: u64) {
        self.world.wait(at_ns.min(self.plan.duration_ns), |_| false).await;
    }

    fn fault_begins(&self, planned: &PlannedFault, resolved: &ResolvedTarget) -> usize {
        let (id, name, start_ns) = (planned.id, planned.fault.word(), self.now_ns());
        self.world.trace.record(
            start_ns,
            None,
            Kind::Fault,
            format_args!("{id} {name} begins: {resolved}"),
        );
        let mut state = self.state();
        state.struck.insert(id, resolved.group.clone());
        state.raise(
            |trigger| matches!(trigger, Trigger::Fault(it) if Some(it) == planned.name.as_ref()),
            &resolved.group,
        );
        let span = FaultSpan {
            id,
            name: name.to_owned(),
            target: resolved.to_string(),
            start_ns,
            end_ns: None,
        };
        state.timeline.faults.push(span);
        state.timeline.faults.len() - 1
    }

    fn fault_ends(&self, planned: &PlannedFault, span: usize) {
        let (id, name, now_ns) = (planned.id, planned.fault.word(), self.now_ns());
        self.world.trace.record(now_ns, None, Kind::Fault, format_args!("{id} {name} ends"));
        let mut state = self.state();
        state.ended.insert(id);
        state.timeline.faults[span].end_ns = Some(now_ns);
    }

    fn had_effect(&self, planned: &PlannedFault) {
        self.state().effective.insert(planned.id);
    }
}
