//! The state that the harness's tasks and the simulated threads share.

use std::backtrace::Backtrace;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mettle_plans::impairment::Impairments;
use mettle_plans::inject::waiters::Waiters;
use mettle_reports::timeline::{Leadership, Timeline};
use mettle_reports::verdict::Finding;
use mettle_scenarios::Plan;
use mettle_scenarios::fault::Trigger;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::Run;
use super::errors::Service;
use super::hangs::Pending;
use super::lanes::Traffic;
use super::nodes::NodeState;
use super::triggers::Trap;
use crate::node::Listener;
use crate::system::Workload;

#[derive(Default)]
pub(crate) struct State {
    pub(super) nodes: BTreeMap<Member, NodeState>,
    pub(crate) traffic: Traffic,
    pub(crate) timeline: Timeline,
    /// The first finding ends the run.
    pub(crate) findings: Vec<Finding>,
    /// The stack of the panic that is a finding.
    pub(crate) backtrace: Option<Arc<Backtrace>>,
    /// The hosts that may be responsible for the hang that is a finding. Their threads are still blocked.
    pub(crate) hung: Vec<Host>,
    /// For each check, the number of violations that were allowed.
    pub(crate) waived: BTreeMap<String, u64>,
    /// What else the run did not check, and why.
    pub(crate) not_checked: BTreeSet<&'static str>,
    pub(super) impairments: Impairments,
    pub(crate) service: Service,
    pub(super) pending: Pending,
    /// The exits that are still to be checked, with their indexes in the timeline.
    pub(super) unchecked_exits: Vec<(Member, usize)>,
    pub(crate) restarts: u64,
    /// How often each probe was reached.
    pub(crate) probes: BTreeMap<&'static str, u64>,
    /// Further counters, under their names in the verdict.
    pub(crate) counters: BTreeMap<String, u64>,
    /// The members that each fault has affected, by its id.
    pub(super) affected: BTreeMap<u32, Vec<Member>>,
    /// The ids of the faults that have ended, were skipped, and had an effect.
    pub(super) ended: BTreeSet<u32>,
    pub(crate) skipped: BTreeSet<u32>,
    pub(crate) effective: BTreeSet<u32>,
    /// Whether a fault meant for the leader chose any node, because none had ever reported that it leads.
    pub(crate) has_guessed_leader: bool,
    /// The ids of the faults that wait for a trigger, and of those whose trigger has just occurred.
    pub(super) traps: Waiters<Trap, u32>,
    pub(super) triggered: BTreeSet<u32>,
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
}

impl Run {
    /// Returns whether the test allows a violation of `check`, and counts it if so.
    pub(super) fn waives(&self, state: &mut State, check: &str) -> bool {
        let is_waived = self.system.rules.waived.contains(check);
        if is_waived {
            *state.waived.entry(check.to_owned()).or_default() += 1;
        }
        is_waived
    }

    /// Ends the run with a finding, unless the test allows it or the run has one already. Returns whether it does.
    pub(super) fn report(&self, state: &mut State, finding: Finding) -> bool {
        let ends_run = !self.waives(state, &finding.checker) && state.findings.is_empty();
        if ends_run {
            state.findings.push(finding);
            self.world.notify();
        }
        ends_run
    }
}

impl Listener for Run {
    fn set_leader(&self, member: Member, is_leader: bool) {
        let mut state = self.state();
        if std::mem::replace(&mut state.node(member).is_leader, is_leader) == is_leader {
            return;
        }
        if !state.timeline.leaders.is_empty() {
            self.unsettle(&mut state, member);
        }
        if is_leader {
            let term = state.timeline.leaders.len() as u64 + 1;
            state.timeline.leaders.push(Leadership {
                at_ns: self.world.now_ns(),
                term,
                member: member.into(),
            });
            state.raise(|trigger| *trigger == Trigger::LeaderElected, Some(member));
            self.world.notify();
        }
    }

    fn set_applied(&self, member: Member, applied: u64) {
        self.state().node(member).applied = applied;
    }
}
