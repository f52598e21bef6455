//! Runs the programs that end by themselves, and handles what any program reports besides its log.

use std::sync::OnceLock;

use mettle_kernel::signal;
use mettle_libc::{ExitStatus, Notice};
use mettle_scenarios::time::SECOND;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::{Run, State, checker_program};
use crate::Command;
use crate::history::quote;
use crate::job::Stuck;
use crate::role::NodeCommand;
use crate::rules::{NO_ESCAPE, NO_PANIC, violation};

/// Maximum number of different escapes that a run names.
const ESCAPES_MAX: usize = 20;
/// Maximum number of failed background processes that it names.
const SIDECARS_MAX: usize = 20;
/// For how long a run goes on after its first escape, to name further ones (ns).
const ESCAPES_NS: u64 = SECOND;

/// A call of a program that is not simulated, with the first host that has made it.
pub(crate) struct Escape {
    pub(crate) host: Host,
    pub(crate) call: &'static str,
    pub(crate) reason: String,
    pub(crate) is_allowed: bool,
}

/// It is a static, because a run that gets stuck leaves no state.
static STUCK: OnceLock<Stuck> = OnceLock::new();

/// Returns the computation at which this process's run got stuck, if it did.
pub(crate) fn stuck() -> Option<Stuck> {
    STUCK.get().copied()
}

impl Run {
    /// Runs a command on a host of its own. Returns `None` at the deadline or a finding, and leaves it running.
    pub(super) async fn run_helper(
        &self,
        host: Host,
        command: Command,
        deadline_ns: u64,
    ) -> Option<Result<(), String>> {
        self.state().helpers.insert(host, None);
        self.world.start_command(host, move || command);
        self.await_helper(host, deadline_ns).await
    }

    /// Runs a node's command on a host of its own, and kills it at the limit. Returns `None` then.
    pub(super) async fn run_beside(
        &self,
        host: Host,
        command: &NodeCommand,
        member: Member,
        limit_ns: u64,
    ) -> Option<Result<(), String>> {
        self.state().helpers.insert(host, None);
        self.world.start_command(host, self.command_for(command, member));
        let result = self.await_helper(host, self.world.now_ns() + limit_ns).await;
        self.world.kill(host);
        result
    }

    /// Runs a command beside the process of a node. Returns `None` at the limit, and unless the node stays up.
    pub(super) async fn visit(
        &self,
        member: Member,
        command: &NodeCommand,
        limit_ns: u64,
    ) -> Option<Result<(), String>> {
        let host = Host::Member(member);
        let started_ns = Some(self.state().node(member).started_ns?);
        if self.state().helpers.contains_key(&host) {
            return None;
        }
        let id = self.world.start_visitor(host, self.command_for(command, member))?;
        self.state().visitors.insert(id, None);
        let is_over = |state: &State| {
            state.visitors[&id].is_some() || state.nodes[&member].started_ns != started_ns
        };
        if !self.until(self.world.now_ns().saturating_add(limit_ns), is_over).await
            && self.state().findings.is_empty()
        {
            self.world.kill_visitor(id);
        }
        Some(match self.state().visitors.remove(&id).flatten()? {
            ExitStatus::Code(0) => Ok(()),
            ExitStatus::Code(code) => Err(format!("exited with code {code}")),
            _ => Err("was terminated by a signal".to_owned()),
        })
    }

    pub(super) fn command_for(
        &self,
        command: &NodeCommand,
        member: Member,
    ) -> impl FnOnce() -> Command + Send + use<> {
        let (command, node) = (command.clone(), self.node(member));
        move || command(node)
    }

    pub(super) async fn await_helper(
        &self,
        host: Host,
        deadline_ns: u64,
    ) -> Option<Result<(), String>> {
        self.until(deadline_ns, |state| state.helpers[&host].is_some()).await;
        let reason = self.state().helpers[&host].clone()?;
        // A function that has succeeded gives no reason.
        Some(if reason.is_empty() || self.world.exit_status(host) == Some(ExitStatus::Code(0)) {
            Ok(())
        } else {
            Err(reason)
        })
    }

    /// Runs inside the kernel.
    pub(super) fn observe_notice(&self, host: Host, notice: Notice<'_>) {
        match notice {
            Notice::Answer(line) if host == checker_program::HOST => self.receive_verdict(line),
            Notice::Answer(line) if host.member().is_some() => {
                self.state().receive_exec_output(line);
            }
            Notice::Answer(line) => self.receive_answer(host, line),
            Notice::Assertion(line) => self.receive_assertion(host, line),
            Notice::Escape(call, reason) => {
                let (escapes, is_allowed) =
                    (&mut self.state().escapes, self.system.rules.allows_escape(call));
                let alike = escapes.iter().filter(|known| known.is_allowed == is_allowed);
                if alike.count() < ESCAPES_MAX && escapes.iter().all(|known| known.reason != reason)
                {
                    escapes.push(Escape { host, call, reason: reason.to_owned(), is_allowed });
                    self.world.notify();
                }
            }
            Notice::Crash(name, number) => {
                let reason = format!(
                    "{host} panicked: its child process `{}` crashed with {}",
                    quote(name),
                    signal::name(number)
                );
                let state = &mut *self.state();
                if self.report(
                    state,
                    violation(NO_PANIC, self.world.now_ns(), None, reason).on(host.member()),
                ) {
                    state.quoted = Some(host);
                }
            }
            Notice::VisitorEnded(id, status) => {
                self.state().visitors.entry(id).and_modify(|ending| *ending = Some(status));
                self.world.notify();
            }
            Notice::FailedOpen => {
                if let Some(member) = host.member() {
                    self.state().node(member).process.has_failed_open = true;
                }
            }
            Notice::Stuck(place) => _ = STUCK.set(Stuck::Computing(place)),
            Notice::CountingLoop(site) => _ = STUCK.set(Stuck::Counting(site)),
            Notice::SidecarFailed(name) if host.member().is_some() => {
                let failed = &mut self.state().failed_sidecars;
                if failed.len() < SIDECARS_MAX {
                    failed.insert(quote(name));
                }
            }
            Notice::SyncedInMemory(path) => {
                if let Some(member) = host.member() {
                    self.state().node(member).syncs.record_outside(path);
                }
            }
            Notice::SidecarFailed(_) => {}
        }
    }

    /// Ends a run soon after an escape that the test does not allow.
    pub(super) async fn check_escapes(self) {
        if !self.system.rules.waived.contains(NO_ESCAPE)
            && self.until(u64::MAX, |state| state.escapes.iter().any(|it| !it.is_allowed)).await
        {
            self.until(self.world.now_ns() + ESCAPES_NS, |_| false).await;
            self.abandon(&mut self.state(), String::new());
        }
    }
}
