//! Lets the shared scheduler run a fault: resolves its target, and injects it.

use std::collections::BTreeMap;
use std::sync::Arc;

use mettle_plans::inject::Scheduler;
use mettle_plans::inject::start::Events as _;
use mettle_plans::inject::{self, Run as _, clock, cut, disk, link, network, start};
use mettle_plans::target::{ClusterView, ResolvedTarget};
use mettle_reports::timeline::FaultSpan;
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{DiskFault, Fault, Group, ProcessFault, Trigger};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::system::Place;
use mettle_world::member::Member;
use mettle_world::net::NetHandle;
use mettle_world::stream::{FaultId, Streams};
use mettle_world::trace::Kind;

use super::Run;
use super::state::State;
use crate::node::Harness as _;
use crate::planned_actions::{action_of, name_of};
use crate::schedule::{STEP_NS, needed_ns};
use crate::{branch, long_fault};

impl Scheduler for Run {
    type Planned = PlannedFault;
    type Turn = ();

    async fn await_start(&self, planned: PlannedFault) -> Option<PlannedFault> {
        let mut at_ns = start::due(self, &planned).await?;
        if let Some(deadline_ns) = long_fault::awaits_leader_until(&planned)
            && !self.has_leader()
        {
            self.elected(deadline_ns).await;
            // Its followers need time to catch up, or none could take over.
            self.sleep_until(self.now_ns().midpoint(deadline_ns)).await;
            at_ns = self.now_ns();
        }
        Some(PlannedFault { at_ns, ..planned })
    }

    async fn admit(&self, planned: &PlannedFault) -> Option<()> {
        if action_of(&self.system, planned).is_some() {
            self.await_operator(planned).await;
        }
        (self.now_ns() < self.plan.duration_ns).then_some(())
    }

    fn resolve(&self, planned: &PlannedFault) -> Option<ResolvedTarget> {
        let resolved = self.choose_target(planned);
        if resolved.is_none() {
            self.state().skipped.insert(planned.id);
        }
        resolved
    }

    async fn inject(&self, planned: PlannedFault, resolved: ResolvedTarget, (): ()) {
        let (planned, resolved) = (&planned, &resolved);
        if let Some(action) = action_of(&self.system, planned) {
            return self.operate(planned, resolved, action).await;
        }
        match &planned.fault {
            Fault::Network(fault) => network::run(self, planned, resolved, fault).await,
            Fault::Cut(fault) => cut::run(self, planned, resolved, fault).await,
            Fault::Link(fault) => link::run(self, planned, resolved, fault).await,
            Fault::Clock(fault) => {
                clock::run(self, &self.world.clocks, planned, resolved, fault).await;
            }
            Fault::Disk(fault) => self.disk_fault(planned, resolved, fault).await,
            Fault::Image(fault) => self.image_fault(planned, resolved, fault).await,
            Fault::Process(fault) => self.process_fault(planned, resolved, fault).await,
            // An action that this test does not have.
            Fault::Named(_) => {}
            Fault::Client(_) | Fault::Operator(_) | Fault::Maintenance(_) => {
                unreachable!("the plan was validated")
            }
        }
    }
}

impl Run {
    /// Starts the task of each fault only in the step in which it is needed.
    pub(super) fn start_faults(&self, origin_ns: u64) {
        let (run, mut job) = (self.clone(), branch::job());
        self.start_faults_of_step(origin_ns);
        self.world.spawn(async move {
            for at_ns in (origin_ns..run.plan.duration_ns).step_by(STEP_NS as usize).skip(1) {
                run.sleep_until(at_ns).await;
                let previous = std::mem::replace(&mut job, branch::job());
                if !Arc::ptr_eq(&previous, &job) {
                    run.plan.adopt(&job, origin_ns);
                }
                run.start_faults_of_step(at_ns);
            }
        });
    }

    fn start_faults_of_step(&self, from_ns: u64) {
        let is_needed =
            |it: &&PlannedFault| (from_ns..from_ns + STEP_NS).contains(&needed_ns(&self.plan, it));
        for planned in self.plan.faults.iter().filter(is_needed).cloned() {
            let run = self.clone();
            self.world.spawn(async move { inject::schedule(&run, planned).await });
        }
    }

    /// Returns `None` if no member matches the target, or the fault budget forbids the damage.
    fn choose_target(&self, planned: &PlannedFault) -> Option<ResolvedTarget> {
        let struck = start::involved(self, planned);
        let (mut state, named) = (self.state(), planned.target.groups());
        // Only a fault that names a node affects it before it has joined.
        let remaining = Member::all(self.plan.members).filter(|it| !state.nodes[it].has_completed);
        let (members, absent): (Vec<_>, Vec<_>) = remaining.partition(|it| {
            state.nodes[it].has_joined() || named.contains(&Group::Member((*it).into()))
        });
        let waits = matches!(planned.fault, Fault::Process(ProcessFault::CrashAt { .. }));
        let mut candidates = if planned.fault.kind().targets.strikes_stopped || waits {
            members.clone()
        } else {
            state.running()
        };
        if let Some(action) = action_of(&self.system, planned) {
            let is_fit = |member: &Member| {
                action.role.is_none_or(|role| self.system.is_called(*member, role))
                    && (action.place != Place::On || state.nodes[member].started_ns.is_some())
            };
            candidates.retain(is_fit);
        }
        let mut leader = state.leader(|member| candidates.contains(&member));
        if !self.knows_leaders(&state) && planned.target.groups().contains(&Group::Leader) {
            let drawn = self
                .world
                .streams
                .open("any leader", planned.id.into(), 0)
                .below(candidates.len().max(1) as u64);
            leader = candidates.get(drawn as usize).copied();
            state.has_guessed_leader |= self.plan.members > 1;
        }
        let is_allowed =
            |group: &[Member]| self.plan.unrestricted || self.keeps_quorums(&members, group);
        let running = if planned.fault.damages() {
            self.budget.open_to(&candidates).into_iter().filter(|it| is_allowed(&[*it])).collect()
        } else {
            candidates.clone()
        };
        let view = ClusterView {
            streams: self.world.streams,
            members: members.clone(),
            running,
            leader,
            struck,
        };
        let mut resolved = view.resolve_fault(planned, &candidates)?;
        if planned.fault.damages() {
            is_allowed(&resolved.group).then_some(())?;
            self.budget.damage(&resolved.group, &[]).ok()?;
        }
        if !resolved.link {
            resolved.rest.extend(absent);
        }
        if long_fault::spares_proxies(planned) {
            let proxies = self.system.proxies();
            resolved.rest.retain(|member| !proxies.contains(member));
        }
        Some(resolved)
    }

    /// Returns whether a majority of each role among `members` stays intact if `group` is damaged too.
    pub(super) fn keeps_quorums(&self, members: &[Member], group: &[Member]) -> bool {
        let mut margins = BTreeMap::new();
        for member in members {
            let is_intact = self.budget.is_whole(*member) && !group.contains(member);
            *margins.entry(self.role(*member)).or_insert(0) += if is_intact { 1 } else { -1 };
        }
        margins.values().all(|margin| *margin > 0)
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
        disk::hold(self, &self.world.disk, planned, resolved, fault).await;
    }

    /// Records the disk faults that have had an effect so far. Corruption may be read long after its fault.
    pub(super) fn count_disk_effects(&self, state: &mut State) {
        for planned in &self.plan.faults {
            if matches!(&planned.fault, Fault::Disk(fault) if disk::has_effect(fault)(self.world.disk.effect(FaultId(planned.id))))
            {
                state.effective.insert(planned.id);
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
        let (id, name, start_ns) = (planned.id, name_of(&self.system, planned), self.now_ns());
        let span = FaultSpan {
            id,
            name: name.to_owned(),
            target: resolved.to_string(),
            members: resolved.members(),
            sides: cut::sides(&planned.fault, id, resolved, self.plan.members, self.world.streams),
            start_ns,
            end_ns: None,
        };
        let line = format_args!("{id} {name} begins: {}", span.shown_target());
        self.world.trace.record(start_ns, None, Kind::Fault, line);
        let mut state = self.state();
        self.impair(&mut state, planned, &resolved.group);
        state.affected.insert(id, resolved.group.clone());
        state.raise(
            |trigger| matches!(trigger, Trigger::Fault(it) if Some(it) == planned.name.as_ref()),
            None,
        );
        state.timeline.faults.push(span);
        state.timeline.faults.len() - 1
    }

    fn fault_ends(&self, planned: &PlannedFault, span: usize) {
        let (id, name, now_ns) = (planned.id, name_of(&self.system, planned), self.now_ns());
        self.world.trace.record(now_ns, None, Kind::Fault, format_args!("{id} {name} ends"));
        let mut state = self.state();
        let start_ns = state.timeline.faults[span].start_ns;
        self.restore(&mut state, planned, start_ns);
        state.ended.insert(id);
        state.timeline.faults[span].end_ns = Some(now_ns);
    }

    fn had_effect(&self, planned: &PlannedFault) {
        self.state().effective.insert(planned.id);
    }
}
