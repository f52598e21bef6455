//! Starts, stops and restarts the nodes' processes, as a service manager would.

use std::collections::BTreeSet;
use std::sync::Arc;

use mettle_plans::inject::process::Processes;
use mettle_reports::verdict::Finding;
use mettle_scenarios::time::SECOND;
use mettle_world::disk::{FileClass, PowerLoss, PowerLossEffect};
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::exits::Process;
use super::hangs::Pending;
use super::impairments::DiskFaults;
use super::misplaced_data::Syncs;
use super::readiness::Progress;
use super::stops::Stopping;
use super::{Run, State};
use crate::role::Main;
use crate::scenario::STARTED;
use crate::{Node, Role, process};

/// The time after which a process that exited by itself is started again (ns).
const RESTART_NS: u64 = SECOND / 2;

#[derive(Default)]
pub(super) struct NodeState {
    /// When its process started (ns), if it has one.
    pub(super) started_ns: Option<u64>,
    /// When its latest process started (ns), even if that has ended.
    pub(super) last_start_ns: u64,
    pub(super) starts: u64,
    /// The latest of the test's actions that has restarted it.
    pub(super) last_restart: Option<&'static str>,
    pub(super) readiness: Progress,
    /// Whether the test allows exits, and its latest one had the code 0.
    pub(super) has_finished: bool,
    /// Whether it is a job that has done its work, and so never starts again.
    pub(super) has_completed: bool,
    /// How long after the start of the traffic it joins (ns), unless it is an initial node.
    joins_after_ns: Option<u64>,
    /// Whether its first start waits for other roles.
    pub(super) awaits_roles: bool,
    pub(super) stop: Stopping,
    /// Whether a `buggify!` has returned true in its latest process, as an engine.
    pub(super) is_buggified: bool,
    /// When the first of the calls of `open` began, if none of them has returned (ns).
    pub(super) opening_since_ns: Option<u64>,
    /// Whether its latest process returned an error as an engine. The harness then ends it.
    pub(super) has_failed_open: bool,
    pub(super) has_failed_call: bool,
    pub(super) disk: DiskFaults,
    pub(super) syncs: Syncs,
    pub(super) process: Process,
    /// Its first exit that nothing explains. The run continues, to show whether it stays up at all.
    pub(super) unexplained_exit: Option<Finding>,
    /// What the process has reported.
    pub(super) is_leader: bool,
    pub(super) applied: u64,
    /// Why its process last exited by itself, and when (ns).
    pub(super) exit: Option<(u64, String)>,
    /// The faults that keep it down, and those that pause it.
    pub(super) held_by: BTreeSet<u32>,
    paused_by: BTreeSet<u32>,
}

impl NodeState {
    pub(super) fn new(role: Option<&Role>) -> NodeState {
        let late = role.filter(|role| role.joins_later());
        NodeState {
            joins_after_ns: late.map(|role| role.joins_after.as_nanos() as u64),
            awaits_roles: role.is_some_and(|role| !role.after.is_empty()),
            ..NodeState::default()
        }
    }

    /// Returns whether it is part of the cluster now.
    pub(super) fn has_joined(&self) -> bool {
        (self.joins_after_ns.is_none() || self.starts > 0) && !self.has_completed
    }

    /// Returns when its next process may start (ns).
    fn due_ns(&self, origin_ns: Option<u64>) -> u64 {
        let joins_ns = self
            .joins_after_ns
            .map_or(0, |ns| origin_ns.map_or(u64::MAX, |origin_ns| origin_ns + ns));
        let is_wanted = self.started_ns.is_none() && self.held_by.is_empty() && !self.awaits_roles;
        if is_wanted && !self.has_completed {
            self.exit.as_ref().map_or(joins_ns, |(at_ns, _)| at_ns + RESTART_NS)
        } else {
            u64::MAX
        }
    }
}

impl Run {
    pub(super) fn node(&self, member: Member) -> Node {
        Node { member, members: self.plan.members, harness: Arc::new(self.clone()) }
    }

    /// Starts each node that is due, for as long as the run lasts.
    pub(super) async fn supervise(self) {
        let next = || {
            let state = self.state();
            state.nodes.iter().map(|(member, node)| (node.due_ns(state.origin_ns), *member)).min()
        };
        while let Some((due_ns, member)) = next() {
            if !self.world.wait(due_ns, |_| next() != Some((due_ns, member))).await {
                self.start(member);
            }
        }
    }

    fn start(&self, member: Member) {
        self.complete_crash(member);
        self.process_starts(&mut self.state(), member);
        if !self.start_restart_scripts(member) {
            self.launch(member);
        }
    }

    /// Starts the system's own process.
    pub(super) fn launch(&self, member: Member) {
        let (run, node, host) = (self.clone(), self.node(member), Host::Member(member));
        if let Some(Main::Command(command)) = self.system.role_of(member).map(|it| it.main.clone())
        {
            self.world.start_command(host, move || command(node));
        } else if self.system.rules.is_isolated {
            self.start_isolated(member);
        } else {
            return self.world.start(host, move || {
                run.reach(STARTED, Some(member));
                process::main(&run.system, &node, &(Arc::new(run.clone()) as _))
            });
        }
        self.reach(STARTED, Some(member));
    }

    fn process_starts(&self, state: &mut State, member: Member) {
        self.forget_process(state, member);
        self.begin_process(state, member);
        let (node, now_ns) = (state.node(member), self.world.now_ns());
        let has_exited = node.exit.as_ref().is_some_and(|(at_ns, _)| node.last_start_ns <= *at_ns);
        (node.started_ns, node.last_start_ns) = (Some(now_ns), now_ns);
        (node.has_failed_open, node.has_failed_call) = (false, false);
        (node.stop, node.is_buggified) = (Stopping::default(), false);
        node.readiness = Progress::default();
        node.starts += 1;
        if node.starts == 1 {
            if node.joins_after_ns.is_some() {
                self.note_exit_or_join(state, member);
            }
            return;
        }
        state.restarts += 1;
        // A process that exits during the reads continues them. Otherwise they might never end.
        let is_reading = state.traffic.is_final || !state.traffic.read_back.is_done();
        if self.system.has_model() && state.origin_ns.is_some() && !(has_exited && is_reading) {
            state.not_checked.extend(state.traffic.read_back.begin(member).err());
        }
    }

    /// Records an exit, a stop, a kill or a power loss. Returns whether the node was running.
    pub(super) fn process_ended(&self, state: &mut State, member: Member) -> bool {
        state.published.withdraw(member, self.world.now_ns());
        if self.system.is_engine() {
            state.pending = Pending::default();
        }
        state.helpers.remove(&Host::Member(member));
        if std::mem::take(&mut state.node(member).is_leader) {
            state.show_role(member, self.world.now_ns());
        }
        let node = state.node(member);
        node.syncs.record_crash(self.world.now_ns(), false);
        node.applied = 0;
        node.paused_by.clear();
        node.stop.is_requested = false;
        node.started_ns.take().is_some()
    }

    /// Kills a node if it is running, and keeps it down until it is released. Returns whether it was running.
    pub(super) fn take_down(&self, member: Member, id: u32) -> bool {
        self.world.kill(Host::Member(member));
        self.hold(member, id)
    }

    /// Cuts a node's power and keeps it down until it is released.
    pub(super) fn power_loss(
        &self,
        member: Member,
        id: u32,
        mut policy: PowerLoss,
    ) -> PowerLossEffect {
        // The policies know the files of Mettle's own server: only its WAL tears by default, and its header never.
        policy.spares_header = false;
        if policy.damage != FileClass::Any {
            (policy.tear_ppm, policy.garbage_ppm) = (0, 0);
        }
        if self.system.rules.has_powersafe_overwrite {
            policy.tear_ppm += std::mem::take(&mut policy.garbage_ppm);
        }
        self.hold(member, id);
        self.state().node(member).syncs.record_crash(self.world.now_ns(), true);
        self.expose_ignored_syncs(member);
        let effect = self.world.power_loss(FaultId(id), member, policy);
        self.record_loss(member);
        effect
    }

    fn hold(&self, member: Member, id: u32) -> bool {
        self.complete_crash(member);
        let fault = self.plan.faults.iter().find(|it| it.id == id).map(|it| it.fault.word());
        let mut state = self.state();
        self.record_crash(&mut state, member, fault);
        state.node(member).held_by.insert(id);
        state.traffic.crash(self.world.now_ns());
        self.process_ended(&mut state, member)
    }

    /// Pauses or resumes a node. It runs again once no fault pauses it.
    fn set_paused(&self, member: Member, id: u32, is_paused: bool) {
        let mut state = self.state();
        let node = state.node(member);
        if is_paused && node.started_ns.is_some() {
            node.paused_by.insert(id);
        } else {
            node.paused_by.remove(&id);
        }
        let is_paused = !node.paused_by.is_empty();
        drop(state);
        self.world.set_paused(Host::Member(member), is_paused);
    }

    /// Returns whether the node's process has stood still since fault `id` paused it, and no other fault pauses it.
    pub(super) fn is_paused_only_by(&self, member: Member, id: u32) -> bool {
        self.state().node(member).paused_by.iter().eq([&id])
    }
}

impl Processes for Run {
    fn kill(&self, member: Member, id: FaultId) -> bool {
        let is_running = self.state().node(member).started_ns.is_some();
        is_running && self.take_down(member, id.0)
    }

    fn release(&self, member: Member, id: FaultId) {
        self.state().node(member).held_by.remove(&id.0);
    }

    fn pause(&self, member: Member, id: FaultId) {
        self.set_paused(member, id.0, true);
    }

    fn resume(&self, member: Member, id: FaultId) {
        self.set_paused(member, id.0, false);
    }
}
