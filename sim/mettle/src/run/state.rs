//! The state that the harness's tasks and the simulated threads share.

use std::collections::{BTreeMap, BTreeSet};

use mettle_kernel::holds::Held;
use mettle_libc::ExitStatus;
use mettle_plans::impairment::Impairments;
use mettle_plans::inject::waiters::Waiters;
use mettle_reports::timeline::Timeline;
use mettle_reports::verdict::Finding;
use mettle_scenarios::Plan;
use mettle_sweep::known::Match;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::Run;
use super::client_program::Mailbox;
use super::crash_log::CrashLog;
use super::errors::Service;
use super::exits::UncheckedExit;
use super::hangs::Pending;
use super::lanes::{Step, Traffic};
use super::nodes::NodeState;
use super::programs::Escape;
use super::published::Published;
use super::serving::Serving;
use super::setup::START_NS;
use super::sites::Sites;
use super::test_commands::TestCommands;
use super::triggers::Trap;
use crate::known;
use crate::node::Harness;
use crate::rules::{CONVERGE, NO_EXIT, NO_HANG, NO_PANIC, Rules, SETUP, violation};
use crate::stacks::Stacks;
use crate::system::System;

#[derive(Default)]
pub(crate) struct State {
    pub(super) nodes: BTreeMap<Member, NodeState>,
    pub(crate) traffic: Traffic,
    pub(crate) timeline: Timeline,
    pub(crate) crashes: CrashLog,
    /// The nodes at the time at which the run was told to stop.
    pub(crate) still: Option<super::Still>,
    /// The holds of threads, once the run has ended.
    pub(crate) holds: Vec<Held>,
    /// The first finding ends the run.
    pub(crate) findings: Vec<Finding>,
    /// The known failures, which do not end the run.
    pub(crate) known: Vec<Match>,
    /// How the test has used the API wrongly. The run then has no verdict.
    pub(crate) misuse: Option<String>,
    /// When the traffic began (ns), or `None` during the setup.
    pub(crate) origin_ns: Option<u64>,
    /// The step and the record of each lane's call of an engine.
    pub(super) engine_calls: BTreeMap<u16, (Step, usize)>,
    /// The JSON that the scripts remember by key, and its size in bytes.
    pub(super) remembered: (BTreeMap<String, String>, usize),
    /// The indexes of the scripts that should run now.
    pub(super) scripts: BTreeSet<usize>,
    pub(crate) published: Published,
    /// The roles in which a node has called `set_applied`.
    pub(super) applying: BTreeSet<&'static str>,
    pub(crate) sites: Sites,
    /// How often each assertion of a program that should be reached has held.
    pub(crate) assertions: BTreeMap<String, u64>,
    /// When each of those, and each `sometimes!`, first held (ns).
    pub(crate) first_held_ns: BTreeMap<String, u64>,
    pub(crate) escapes: Vec<Escape>,
    pub(super) test_commands: TestCommands,
    /// The names of the nodes' background processes that have exited with an error.
    pub(crate) failed_sidecars: BTreeSet<String>,
    /// The hosts that run a script or a readiness test, each with how that has ended.
    pub(super) helpers: BTreeMap<Host, Option<String>>,
    /// The programs that run beside the process of a node, by id, each with how it has ended.
    pub(super) visitors: BTreeMap<usize, Option<ExitStatus>>,
    /// The action that is under way, with the last failure of its undo.
    pub(super) operator: Option<(&'static str, Option<String>)>,
    pub(super) mailboxes: BTreeMap<Host, Mailbox>,
    /// The first lines that a system file's checker has printed.
    pub(super) checker_lines: Vec<String>,
    /// The host whose last output explains the first finding.
    pub(crate) quoted: Option<Host>,
    /// How many cases each optional check has examined.
    pub(crate) checks: BTreeMap<&'static str, u64>,
    pub(crate) caught_panics: u64,
    pub(crate) stacks: Stacks,
    /// The hosts that may be responsible for the hang that is a finding. Their threads are still blocked.
    pub(crate) hung: Vec<Host>,
    /// For each check, the number of violations that were allowed.
    pub(crate) waived: BTreeMap<String, u64>,
    pub(crate) excuses: mettle_excuses::Uses,
    /// What else the run did not check, and why.
    pub(crate) not_checked: BTreeSet<&'static str>,
    pub(super) impairments: Impairments,
    /// Until when an exit or a join explains a change of leader, and the latest change that nothing explains (ns).
    pub(super) unsettled_until_ns: u64,
    pub(super) unexplained_election_ns: Option<u64>,
    pub(crate) service: Service,
    pub(super) pending: Pending,
    /// The exits that are still to be checked, with their indexes in the timeline.
    pub(super) unchecked_exits: Vec<UncheckedExit>,
    pub(super) serving: Serving,
    /// When the run is cut short, because its result is known by then (ns).
    pub(super) cut_ns: Option<u64>,
    /// What the user's command has printed, while it runs.
    pub(super) exec_output: Option<String>,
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
    pub(crate) fn events(&self) -> known::Events<'_> {
        known::Events {
            faults: &self.timeline.faults,
            effective: &self.effective,
            matches: &self.known,
        }
    }

    /// Returns whether a finding is a known failure, and counts it if so.
    pub(crate) fn counts_as_known(
        &mut self,
        rules: &Rules,
        plan: &Plan,
        finding: &Finding,
    ) -> bool {
        let found = known::find(rules, plan, self.events(), finding);
        found.map(|it| self.known.push(it)).is_some()
    }

    /// Returns whether the run's first finding is that the system has not got past its start.
    pub(crate) fn has_failed_to_start(&self, system: &System) -> bool {
        let checks: &[&str] = match self.origin_ns {
            None => &[SETUP, NO_EXIT, NO_HANG, NO_PANIC],
            Some(_) if system.has_model() && !self.service.has_served() => {
                &[NO_EXIT, NO_PANIC, CONVERGE]
            }
            // Nothing else tells whether such a system has started.
            Some(0) if !system.has_model() && self.timeline.end_ns <= START_NS => &[NO_EXIT],
            Some(_) => &[],
        };
        // A crash is no mistake in the setup, and its report has the core file.
        self.stacks.panic.is_none()
            && self.findings.first().is_some_and(|first| checks.contains(&first.checker.as_str()))
    }

    pub(super) fn new(plan: &Plan, system: &System) -> State {
        let nodes = Member::all(plan.members)
            .map(|member| (member, NodeState::new(system.role_of(member))))
            .collect();
        State { nodes, traffic: Traffic::new(plan, system), ..State::default() }
    }

    pub(super) fn node(&mut self, member: Member) -> &mut NodeState {
        self.nodes.get_mut(&member).expect("the plan has this member")
    }

    pub(super) fn count_check(&mut self, check: &'static str) {
        *self.checks.entry(check).or_default() += 1;
    }

    /// Asks for the stacks of all nodes, and of the client that waits for them.
    pub(super) fn suspect_all(&mut self, client: Option<Host>) {
        self.hung =
            client.into_iter().chain(self.running().into_iter().map(Host::Member)).collect();
    }

    pub(super) fn running(&self) -> Vec<Member> {
        self.nodes
            .iter()
            .filter(|(_, node)| node.started_ns.is_some())
            .map(|(member, _)| *member)
            .collect()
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

    /// Ends the run with a finding, unless the test allows or knows it, or the run has one already. Returns whether it
    /// does.
    pub(super) fn report(&self, state: &mut State, finding: Finding) -> bool {
        if self.system.rules.known.is_some() {
            self.count_disk_effects(state);
        }
        let ends_run = !self.waives(state, &finding.checker)
            && state.findings.is_empty()
            && !state.counts_as_known(&self.system.rules, &self.plan, &finding);
        if ends_run {
            state.findings.push(finding);
            self.world.notify();
        }
        ends_run
    }

    /// Ends the test without a verdict, because it uses the API wrongly.
    pub(super) fn record_misuse(&self, problem: String) {
        self.abandon(&mut self.state(), problem);
        mettle_libc::scheduling_point();
    }

    /// Like [`Run::record_misuse`], from inside the kernel.
    pub(super) fn abandon(&self, state: &mut State, problem: String) {
        if self.report(state, violation("misuse", self.world.now_ns(), None, String::new())) {
            state.misuse = Some(problem);
        }
    }
}

impl Harness for Run {
    fn role(&self, member: Member) -> &'static str {
        self.system.role_name(member)
    }

    fn joins_later(&self, member: Member) -> bool {
        self.system.joins_later(member)
    }

    fn has_joined(&self, member: Member) -> bool {
        self.state().node(member).has_joined()
    }

    fn is_stopping(&self, member: Member) -> bool {
        let is_own = mettle_libc::current_host() == Some(Host::Member(member));
        let mut state = self.state();
        let stop = &mut state.node(member).stop;
        stop.is_awaited |= is_own;
        stop.is_requested
    }

    fn publish(&self, member: Member, key: &'static str, json: String) {
        self.record_state(member, key, json.into());
    }

    fn misuse(&self, problem: String) -> ! {
        // The function that builds a command runs outside the simulation, where it cannot wait for the end.
        assert!(mettle_libc::current_host().is_some(), "{problem}");
        self.record_misuse(problem);
        loop {
            std::thread::park();
        }
    }

    fn set_leader(&self, member: Member, is_leader: bool) {
        self.note_leader(&mut self.state(), member, is_leader);
    }

    fn last_restart(&self, member: Member) -> Option<&'static str> {
        self.state().node(member).last_restart
    }

    fn set_applied(&self, member: Member, applied: u64) {
        let mut state = self.state();
        state.applying.insert(self.role(member));
        state.node(member).applied = applied;
    }
}
