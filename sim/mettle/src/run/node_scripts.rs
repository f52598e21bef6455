//! Runs the scripts that use a node's disk: beside its process, or before that starts again.

use mettle_libc::ExitStatus;
use mettle_scenarios::time::SECOND;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::Run;
use crate::role::NodeCommand;
use crate::rules::SCRIPT;
use crate::script::{Harness as _, Kind, Main, Phase};

/// The pause between two rounds of a script during the traffic (ns).
const PAUSE_NS: u64 = SECOND / 10;

const DISK_FAULT: &str = "a script on a node's disk, because it failed during a fault of that disk";

impl Run {
    /// Runs a script on each node of a role in turn. One of the traffic runs again until the faults are healed.
    pub(super) async fn run_on_nodes(
        self,
        script: usize,
        role: &'static str,
        command: NodeCommand,
    ) {
        let is_repeated = self.system.scripts[script].phase == Phase::Traffic;
        self.begin_script(script);
        while self.state().findings.is_empty() {
            let nodes = Member::all(self.plan.members).filter(|it| self.system.label(*it) == role);
            let is_on_each = self.system.scripts[script].kind == Kind::Plain;
            for member in nodes.take(if is_on_each { usize::MAX } else { 1 }) {
                match self.visit(member, &command, u64::MAX).await {
                    Some(Ok(())) if is_repeated => self.state().count_check(SCRIPT),
                    Some(Err(reason)) => {
                        if let Some(error) = self.unexplained_failure(member, &reason) {
                            return self.end_script(script, Some(error));
                        }
                    }
                    None if !is_repeated && self.state().node(member).has_joined() => {
                        self.state().not_checked.insert("a script on a node that was down");
                    }
                    _ => {}
                }
            }
            if !is_repeated || self.time_is_up() {
                return self.end_script(script, None);
            }
            self.until(self.world.now_ns() + PAUSE_NS, |_| false).await;
        }
    }

    /// Returns the error of a script that has failed on a node, unless a fault of that node's disk explains it.
    fn unexplained_failure(&self, member: Member, reason: &str) -> Option<String> {
        let state = &mut *self.state();
        if self.explains_errors(state, member) {
            state.not_checked.insert(DISK_FAULT);
            return None;
        }
        state.quoted = Some(Host::Member(member));
        Some(format!("on {member}: {reason}"))
    }

    /// Starts the scripts that precede a node's process. Returns false if this start has none.
    pub(super) fn start_restart_scripts(&self, member: Member) -> bool {
        let scripts = self.system.scripts_of(Phase::Restart).filter_map(|script| {
            match &self.system.scripts[script].main {
                Main::OnNodes(role, command) if *role == self.system.label(member) => {
                    Some((script, command.clone()))
                }
                _ => None,
            }
        });
        let scripts: Vec<_> = scripts.collect();
        let Some((_, first)) = scripts.first().filter(|_| self.state().node(member).starts > 1)
        else {
            return false;
        };
        // A fault may strike the node before the task below first runs.
        self.start_on_disk(member, first);
        let starts = self.state().node(member).starts;
        self.world.spawn(self.clone().precede_process(member, starts, scripts));
        true
    }

    fn start_on_disk(&self, member: Member, command: &NodeCommand) {
        self.state().helpers.insert(Host::Member(member), None);
        self.world.start_command(Host::Member(member), self.command_for(command, member));
    }

    /// The scripts count as the node's process number `starts`, so a fault may end them as it would that.
    async fn precede_process(
        self,
        member: Member,
        starts: u64,
        scripts: Vec<(usize, NodeCommand)>,
    ) {
        let host = Host::Member(member);
        for (place, (script, command)) in scripts.into_iter().enumerate() {
            if place > 0 {
                self.start_on_disk(member, &command);
            }
            self.begin_script(script);
            self.until(u64::MAX, |state| {
                state.helpers.get(&host) != Some(&None) || state.nodes[&member].starts != starts
            })
            .await;
            let mut state = self.state();
            let ending = state.helpers.get(&host).cloned().flatten();
            let Some(reason) = ending.filter(|_| state.node(member).starts == starts) else {
                return;
            };
            if state.node(member).stop.is_requested {
                self.process_ended(&mut state, member);
                return;
            }
            state.helpers.remove(&host);
            drop(state);
            if self.world.exit_status(host) == Some(ExitStatus::Code(0)) {
                self.end_script(script, None);
            } else if let Some(error) = self.unexplained_failure(member, &reason) {
                self.end_script(script, Some(error));
            }
            if !self.state().findings.is_empty() {
                return;
            }
        }
        self.state().node(member).started_ns = Some(self.world.now_ns());
        self.launch(member);
    }
}
