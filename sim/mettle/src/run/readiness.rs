//! Applies the readiness test of each role: before the setup, and after the faults are healed.

use std::sync::Arc;

use mettle_checker::display::duration;
use mettle_scenarios::system::{Condition, Readiness};
use mettle_scenarios::time::SECOND;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;

use super::{Run, State};
use crate::history::quote;
use crate::role::NodeCommand;
use crate::rules::{SETUP, violation};
use crate::system::TIMED_OUT;
use crate::system_file::{command, on_host};

/// The interval at which the nodes are tested, and the further pause after a command has failed (ns).
const POLL_NS: u64 = SECOND / 20;
const RETRY_NS: u64 = SECOND / 5;
/// The host on which the commands run, one at a time.
const TESTER: Host = Host::Client(ClientNumber::ASKER);

/// The parts of its test that a process has passed.
#[derive(Default)]
pub(super) struct Progress {
    has_printed: bool,
    has_answered: bool,
}

impl Run {
    fn readiness(&self, member: Member) -> Option<&Readiness> {
        self.system.role_of(member)?.ready.as_deref()
    }

    pub(super) fn note_ready_line(&self, state: &mut State, member: Member, text: &str) {
        if let Some(line) = self.readiness(member).and_then(|it| it.line.as_ref()) {
            state.node(member).readiness.has_printed |=
                text.contains(&on_host(line, Host::Member(member)));
        }
    }

    /// Waits until the initial nodes are ready, and fails the setup if that takes too long.
    pub(super) async fn await_readiness(&self) {
        while let Some((member, problem)) = self.advance_start().await {
            let now_ns = self.world.now_ns();
            if self.left_ns(&mut self.state(), 0, self.plan.converge_ns) == 0 {
                let limit = duration(self.plan.converge_ns);
                let reason =
                    format!("{problem}; it has started {limit} ago, which is `converge_within`");
                let state = &mut *self.state();
                if self.report(state, violation(SETUP, now_ns, None, reason)) {
                    state.quoted = Some(Host::Member(member));
                }
                return;
            }
            self.until(now_ns + POLL_NS, |_| false).await;
            if !self.state().findings.is_empty() {
                return;
            }
        }
        // The commands must succeed again after the faults.
        self.state().nodes.values_mut().for_each(|node| node.readiness.has_answered = false);
    }

    /// Starts the nodes whose awaited roles are ready. Returns a node that is not ready, and the complaint.
    async fn advance_start(&self) -> Option<(Member, String)> {
        let mut obstacle = None;
        for member in Member::all(self.plan.members) {
            let awaits_roles = self.state().node(member).awaits_roles;
            let Some(role) = self.system.role_of(member).filter(|_| awaits_roles) else { continue };
            let mut unready = None;
            for (name, condition) in &role.after {
                if unready.is_none() {
                    unready = self.first_unmet(name, *condition).await;
                }
            }
            self.state().node(member).awaits_roles = unready.is_some();
            // The cause is a node that has started, and not one that waits for it.
            let has_started = |(other, _): &(Member, _)| self.state().node(*other).starts > 0;
            obstacle = if obstacle.as_ref().is_some_and(has_started) {
                obstacle
            } else {
                unready.or(obstacle)
            };
        }
        match obstacle {
            None => self.first_unready(|member| self.system.joins_later(member)).await,
            obstacle => obstacle,
        }
    }

    /// Returns a node of a service or a role that does not meet a condition, and the complaint.
    async fn first_unmet(&self, name: &str, condition: Condition) -> Option<(Member, String)> {
        let own = self.system.labelled(name);
        let awaited = if own.is_empty() { self.system.members_of(Some(name)) } else { own };
        let is_pending = |member: &&Member| {
            self.state().nodes.get(member).is_some_and(|node| {
                node.starts == 0 || condition == Condition::Completed && !node.has_completed
            })
        };
        match (awaited.iter().find(is_pending), condition) {
            (Some(member), Condition::Completed) => {
                Some((*member, format!("{member} has not completed")))
            }
            (Some(member), _) => Some((*member, format!("{member} has not started"))),
            (None, Condition::Ready) => self.first_unready(|other| !awaited.contains(&other)).await,
            (None, _) => None,
        }
    }

    /// Returns a node that fails its test, and the complaint.
    pub(super) async fn first_unready(
        &self,
        is_exempt: impl Fn(Member) -> bool,
    ) -> Option<(Member, String)> {
        for member in Member::all(self.plan.members).filter(|it| !is_exempt(*it)) {
            if let Some(problem) = self.unready(member).await {
                return Some((member, format!("{member} is not ready: {problem}")));
            }
        }
        None
    }

    async fn unready(&self, member: Member) -> Option<String> {
        let (test, host) = (self.readiness(member)?, Host::Member(member));
        let Progress { has_printed, has_answered } = self.state().node(member).readiness;
        if let Some(port) = test.port.filter(|port| !self.world.is_listening(host, *port)) {
            return Some(format!("no other host can connect to its port {port}"));
        }
        if let Some(line) = test.line.as_ref().filter(|_| !has_printed) {
            return Some(format!("it has not printed {:?}", quote(&on_host(line, host))));
        }
        let program = test.program.as_ref().filter(|_| !has_answered)?;
        // An early attempt may find the temporary server of an entry point, which Docker's first one misses.
        let due_ns = self.state().node(member).last_start_ns + test.interval_ns;
        if self.world.now_ns() < due_ns {
            self.until(due_ns, |_| false).await;
        }
        let limit_ns = test.limit_ns.unwrap_or(self.plan.traffic.deadline_ns);
        let (starts, deadline_ns) =
            (self.state().node(member).starts, self.world.now_ns() + limit_ns);
        let test_command = command(program, host);
        let result = if test.is_on_node {
            let on_node: NodeCommand = Arc::new(move |_| test_command.clone());
            self.visit(member, &on_node, limit_ns).await
        } else {
            let result = self.run_helper(TESTER, test_command, deadline_ns).await;
            self.world.kill(TESTER);
            result
        };
        if let Err(reason) = result.unwrap_or_else(|| Err(TIMED_OUT.to_owned())) {
            self.until(self.world.now_ns() + RETRY_NS.max(test.interval_ns), |_| false).await;
            return Some(format!("its test {}", quote(&reason)));
        }
        let mut state = self.state();
        let node = state.node(member);
        node.readiness.has_answered = node.starts == starts;
        None
    }
}
