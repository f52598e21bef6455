//! Performs a test's actions, one at a time, as one operator would.

use mettle_checker::display::duration;
use mettle_plans::inject::Run as _;
use mettle_plans::inject::start::Events as _;
use mettle_plans::target::ResolvedTarget;
use mettle_reports::verdict::{Finding, Status};
use mettle_scenarios::fault::Group;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::system::Place;
use mettle_scenarios::time::SECOND;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::trace::Kind;

use super::Run;
use crate::Action;
use crate::history::quote;
use crate::role::Main;
use crate::rules::{CONVERGE, violation};
use crate::system::TIMED_OUT;

/// The tests for a leader have the hosts after this one.
const OPERATOR: Host = Host::Client(ClientNumber::traffic(100));
/// The pause before another attempt at an undo (ns).
const RETRY_NS: u64 = SECOND / 2;
/// How long an action that had to wait for another also waits for a leader (ns).
const ELECTION_NS: u64 = 3 * SECOND;

impl Run {
    /// Waits until no other action is under way, or the traffic ends.
    pub(super) async fn await_operator(&self, planned: &PlannedFault) {
        while self.state().operator.is_some()
            && self.until(self.plan.duration_ns, |state| state.operator.is_none()).await
        {
            if planned.target.groups().contains(&Group::Leader) && !self.has_leader() {
                self.elected(self.now_ns() + ELECTION_NS).await;
            }
        }
    }

    pub(super) async fn operate(
        &self,
        planned: &PlannedFault,
        resolved: &ResolvedTarget,
        action: &Action,
    ) {
        // After a finding, nothing waits for its turn.
        if !self.state().findings.is_empty() {
            return;
        }
        self.state().operator = Some((action.name, None));
        match &action.main {
            Some(main) => self.apply_and_undo(planned, resolved, action, main).await,
            None => self.restart(planned, resolved, action).await,
        }
        self.state().operator = None;
    }

    async fn restart(&self, planned: &PlannedFault, resolved: &ResolvedTarget, action: &Action) {
        let mut is_any_up = false;
        for member in &resolved.group {
            let mut state = self.state();
            let node = state.node(*member);
            node.last_restart = Some(action.name);
            is_any_up |= node.started_ns.is_some() && !node.stop.is_requested;
        }
        if is_any_up {
            self.stop(planned, resolved).await;
        } else {
            // Another fault keeps the node down, and ends with its next start.
            self.had_effect(planned);
            self.fault_ends(planned, self.fault_begins(planned, resolved));
        }
    }

    async fn apply_and_undo(
        &self,
        planned: &PlannedFault,
        resolved: &ResolvedTarget,
        action: &Action,
        main: &Main,
    ) {
        let span = self.fault_begins(planned, resolved);
        for member in &resolved.group {
            if self.attempt(action, main, *member).await.is_ok() {
                self.had_effect(planned);
            }
        }
        if let Some(undo) = &action.undo {
            self.sleep_until(self.now_ns() + planned.duration_ns).await;
            for member in &resolved.group {
                while let Err(reason) = self.attempt(action, undo, *member).await {
                    if !self.state().findings.is_empty() {
                        return;
                    }
                    self.state().operator = Some((action.name, Some(reason)));
                    self.until(self.now_ns() + RETRY_NS, |_| false).await;
                }
            }
        }
        self.fault_ends(planned, span);
    }

    async fn attempt(&self, action: &Action, main: &Main, member: Member) -> Result<(), String> {
        let result = match main {
            Main::Command(command) if action.place == Place::On => {
                self.visit(member, command, action.limit_ns).await
            }
            Main::Command(command) => {
                self.run_beside(OPERATOR, command, member, action.limit_ns).await
            }
            Main::Function(function) => {
                let (function, node) = (function.clone(), self.node(member));
                self.state().helpers.insert(OPERATOR, None);
                self.world.start(OPERATOR, move || {
                    function(node)
                        .err()
                        .map_or_else(String::new, |error| format!("failed: {error}"))
                });
                let result = self.await_helper(OPERATOR, self.now_ns() + action.limit_ns).await;
                self.world.kill(OPERATOR);
                if let Some(Err(reason)) = result.as_ref().filter(|result| {
                    result.as_ref().is_err_and(|reason| reason.starts_with("panicked"))
                }) {
                    self.abandon(
                        &mut self.state(),
                        format!("the action `{}` {}", action.name, quote(reason)),
                    );
                }
                result
            }
        };
        let result = result.unwrap_or_else(|| Err(format!("{TIMED_OUT}, or its node went down")));
        let ending = result.as_ref().err().map_or("succeeded".to_owned(), |reason| quote(reason));
        self.world.trace.record(
            self.now_ns(),
            Some(member),
            Kind::Fault,
            format_args!("a command of {}: {ending}", action.name),
        );
        result
    }

    /// Waits for the action that is under way when the faults are healed.
    pub(super) async fn await_actions(&self) {
        self.within(self.plan.converge_ns, |state| state.operator.is_none()).await;
        let state = &mut *self.state();
        let Some((name, failure)) = state.operator.clone().filter(|_| state.findings.is_empty())
        else {
            return;
        };
        if self.may_stop(state) {
            state
                .not_checked
                .insert("the end of an action, because a node with a damaged disk may stop");
            return;
        }
        let failure = failure
            .map_or("it still runs".to_owned(), |reason| format!("its undo {}", quote(&reason)));
        let reason = format!(
            "the action `{name}` does not end: {failure}; the faults were healed {} ago",
            duration(self.plan.converge_ns)
        );
        state.findings.push(Finding {
            verdict: Status::NoConvergence,
            ..violation(CONVERGE, self.now_ns(), None, reason)
        });
    }
}
