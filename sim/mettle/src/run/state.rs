//! The state that the harness's tasks and the simulated threads share.

use std::backtrace::Backtrace;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mettle_libc::{Event, Exit};
use mettle_reports::timeline::{Leadership, Stop, Timeline};
use mettle_reports::verdict::{Finding, Status};
use mettle_scenarios::Plan;
use mettle_scenarios::fault::Trigger;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::Run;
use super::nodes::NodeState;
use super::traffic::Traffic;
use crate::node::Listener;
use crate::scenario::probe;
use crate::system::Workload;

pub(crate) const NO_PANIC: &str = "no_panic";

#[derive(Default)]
pub(crate) struct State {
    pub(super) nodes: BTreeMap<Member, NodeState>,
    pub(crate) traffic: Traffic,
    pub(crate) timeline: Timeline,
    /// The first finding ends the run.
    pub(crate) findings: Vec<Finding>,
    /// The stack of the panic that is a finding.
    pub(crate) backtrace: Option<Arc<Backtrace>>,
    /// How often each probe was reached.
    pub(crate) probes: BTreeMap<&'static str, u64>,
    /// Further counters, under their names in the verdict.
    pub(crate) counters: BTreeMap<String, u64>,
    /// The members that each fault has affected, by its id.
    pub(super) struck: BTreeMap<u32, Vec<Member>>,
    /// The ids of the faults that have ended, were skipped, and had an effect.
    pub(super) ended: BTreeSet<u32>,
    pub(crate) skipped: BTreeSet<u32>,
    pub(crate) effective: BTreeSet<u32>,
    /// Whether a fault meant for the leader chose any node, because none had ever reported that it leads.
    pub(crate) has_guessed_leader: bool,
    /// The faults that wait for a trigger, by id.
    pub(super) traps: BTreeMap<u32, Trap>,
}

pub(super) struct Trap {
    pub(super) trigger: Trigger,
    /// The members that can spring it; empty for all.
    pub(super) among: Vec<Member>,
    /// The number of occurrences still to let pass.
    pub(super) skip: u64,
    /// The members that raised the trigger, once it has sprung.
    pub(super) sprung: Option<Vec<Member>>,
}

impl State {
    pub(super) fn new(plan: &Plan, workload: &dyn Workload) -> State {
        let nodes =
            Member::all(plan.members).map(|member| (member, NodeState::default())).collect();
        State { nodes, traffic: Traffic::new(plan, workload), ..State::default() }
    }

    pub(super) fn node(&mut self, member: Member) -> &mut NodeState {
        self.nodes.get_mut(&member).expect("the plan has this member")
    }

    pub(super) fn running(&self) -> Vec<Member> {
        self.nodes
            .iter()
            .filter(|(_, node)| node.started_ns.is_some())
            .map(|(member, _)| *member)
            .collect()
    }

    /// Returns the running node that most recently became leader, and still considers itself that.
    pub(super) fn leader(&self) -> Option<Member> {
        let elected = self.timeline.leaders.iter().rev().map(|leader| Member::of(leader.member));
        elected.into_iter().find(|member| self.nodes[member].is_leader)
    }

    /// Springs the traps that wait for a matching trigger, and returns whether there was one.
    pub(super) fn raise(&mut self, matches: impl Fn(&Trigger) -> bool, by: &[Member]) -> bool {
        let mut has_sprung = false;
        for trap in
            self.traps.values_mut().filter(|trap| trap.sprung.is_none() && matches(&trap.trigger))
        {
            if !trap.among.is_empty() && !by.iter().any(|member| trap.among.contains(member)) {
                continue;
            }
            if let Some(fewer) = trap.skip.checked_sub(1) {
                trap.skip = fewer;
            } else {
                (trap.sprung, has_sprung) = (Some(by.to_vec()), true);
            }
        }
        has_sprung
    }
}

impl Run {
    pub(super) fn reach(&self, name: &'static str, member: Member) {
        let mut state = self.state();
        *state.probes.entry(name).or_default() += 1;
        if state
            .raise(|trigger| matches!(trigger, Trigger::Probe(probe) if probe == name), &[member])
        {
            self.world.notify();
        }
    }

    /// Handles what the kernel reports. It runs inside the kernel.
    pub(super) fn observe(&self, host: Host, happened: Result<Event, Exit>) {
        let (reason, backtrace) = match (happened, host.member()) {
            (Ok(event), Some(member)) => return self.reach(probe(event), member),
            (Ok(_) | Err(Exit::Ended(_)), None) => return,
            (Err(Exit::Ended(reason)), _) => (reason, None),
            (Err(Exit::Panicked(message, backtrace)), _) => {
                (format!("panicked: {message}"), Some(backtrace))
            }
        };
        let (at_ns, mut state) = (self.world.now_ns(), self.state());
        let is_violation =
            backtrace.is_some() && !(self.system.allows_panics && host.member().is_some());
        if is_violation {
            let (checker, reason) = (NO_PANIC.to_owned(), format!("{host} {reason}"));
            state.findings.push(Finding {
                verdict: Status::Broken,
                checker,
                reason,
                at_ns: Some(at_ns),
                records: Vec::new(),
            });
            state.backtrace = backtrace;
        }
        if let Some(member) = host.member() {
            state.node(member).exited(at_ns, reason.clone());
            let (member, explained) = (member.into(), !is_violation);
            state.timeline.stops.push(Stop {
                member,
                at_ns,
                back_ns: None,
                reason,
                last: false,
                explained,
            });
        }
    }
}

impl Listener for Run {
    fn set_leader(&self, member: Member, is_leader: bool) {
        let mut state = self.state();
        if !std::mem::replace(&mut state.node(member).is_leader, is_leader) && is_leader {
            let term = state.timeline.leaders.len() as u64 + 1;
            state.timeline.leaders.push(Leadership {
                at_ns: self.world.now_ns(),
                term,
                member: member.into(),
            });
            state.raise(|trigger| *trigger == Trigger::LeaderElected, &[member]);
            self.world.notify();
        }
    }

    fn set_applied(&self, member: Member, applied: u64) {
        self.state().node(member).applied = applied;
    }
}
