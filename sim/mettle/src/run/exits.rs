//! Checks that no process panics, and that each exit reports a fault that its own process has met.

use std::collections::BTreeMap;

use mettle_sweep::known::fatal_clause;
use std::backtrace::Backtrace;
use std::sync::Arc;

use mettle_excuses::Failure;
use mettle_excuses::table::{EXIT_BUGGIFY, EXIT_DAMAGE, EXIT_FAILED_OPEN, EXIT_NO_SPACE};
use mettle_libc::{Event, Exit, ExitStatus};
use mettle_plans::exits::{DiskError, Ending, FatalMessage, Output, reported_disk_error};
use mettle_plans::impairment::Impairment::{Inconsistent, NoSpace, ReadDamage, Wiped};

use mettle_reports::timeline::Stop;
use mettle_reports::verdict::Finding;
use mettle_scenarios::fault::Fault;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::errors::HEALTHY_DISK;
use super::nodes::NodeState;
use super::published::CHECKER;
use super::{Run, State};
use crate::history::quote;
use crate::role::Main;
use crate::rules::{NO_EXIT, NO_PANIC, violation};
use crate::scenario::probe;

/// The time that a process gets to print the stack of a panic, before that ends the run (ns).
const STACK_NS: u64 = 5 * MILLISECOND;

/// An exit for which no excuse has been sought yet.
pub(super) struct UncheckedExit {
    member: Member,
    /// Its index among the timeline's stops.
    stop: usize,
    message: FatalMessage,
    /// The stack of an abort that the process has announced.
    abort: Option<Arc<Backtrace>>,
}

/// What can explain the exit of a node's latest process.
#[derive(Default)]
pub(super) struct Process {
    output: Output,
    /// When it printed a panic that is no finding yet (ns).
    unreported_panic_ns: Option<u64>,
    /// How many errors each planned disk fault had returned to the node before this process, by its id.
    earlier_errors: BTreeMap<u32, u64>,
    /// When a `buggify!` in it last returned true (ns).
    pub(super) buggified_ns: Option<u64>,
    /// Whether the disk has failed its system call `open`.
    pub(super) has_failed_open: bool,
}

impl Run {
    /// Handles what the kernel reports. It runs inside the kernel.
    pub(super) fn observe(&self, host: Host, happened: Result<Event, Exit>) {
        let has_aborted = happened.as_ref().is_err_and(Exit::is_abort);
        let (mut reason, backtrace) = match (happened, host.member()) {
            (Ok(event), Some(member)) => {
                self.state().node(member).syncs.has_synced_disk |= event == Event::SyncStarted;
                return self.reach(probe(event), Some(member));
            }
            (Ok(_), None) => return,
            (Err(Exit::Ended(reason)), _) => (reason, None),
            (Err(Exit::Panicked(message, backtrace)), _) => {
                (format!("panicked: {message}"), Some(backtrace))
            }
        };
        let (at_ns, state) = (self.world.now_ns(), &mut *self.state());
        if let Some(ending) = state.helpers.get_mut(&host) {
            *ending = Some(reason);
            return;
        }
        let no_panic = |reason: &str| {
            violation(NO_PANIC, at_ns, None, format!("{host} {reason}"))
                .on(host.member())
                .quoting(reason)
        };
        let mut panic = backtrace.is_some().then(|| no_panic(&reason));
        let Some(member) = host.member() else {
            return self.client_ended(state, host, &reason, panic, backtrace);
        };
        let node = state.node(member);
        node.has_finished = self.system.rules.waived.contains(NO_EXIT)
            && self.world.exit_status(host) == Some(ExitStatus::Code(0));
        let mut message = self.fatal_message(&mut node.process, member, &reason);
        if message.ending == Ending::Panic {
            reason = format!("panicked: {}", quote(&message.text));
            panic = Some(no_panic(&reason));
        } else if has_aborted
            && self.is_command(member)
            && !node.stop.is_requested
            && let Some(announced) = node.process.output.announced_abort(at_ns)
        {
            (message, panic) = (announced, None);
        }
        if panic.is_none() && !node.has_failed_call && !node.has_failed_open {
            if node.stop.is_requested {
                return self.stopped(state, member, reason, message.text);
            }
            if self.complete_job(state, member) {
                return;
            }
            let stop = state.timeline.stops.len();
            let abort = backtrace.clone();
            state.unchecked_exits.push(UncheckedExit { member, stop, message, abort });
        }
        let explained = !panic.is_some_and(|panic| self.report(state, panic));
        if !explained {
            state.stacks.panic = backtrace;
        }
        state.traffic.crash(self.world.now_ns());
        self.record_crash(state, member, None);
        self.process_ended(state, member);
        self.note_exit_or_join(state, member);
        state.node(member).exit = Some((at_ns, reason.clone()));
        let member = member.into();
        state.timeline.stops.push(Stop {
            member,
            at_ns,
            back_ns: None,
            reason,
            last: false,
            explained,
        });
    }

    /// Returns the fatal message of a process that has just ended for `reason`.
    fn fatal_message(&self, process: &mut Process, member: Member, reason: &str) -> FatalMessage {
        let code = match self.world.exit_status(Host::Member(member)) {
            Some(ExitStatus::Returned) => {
                return FatalMessage { text: reason.to_owned(), ending: Ending::Exit };
            }
            Some(ExitStatus::Code(code)) => Some(code),
            _ => None,
        };
        process.unreported_panic_ns = None;
        let message = process.output.fatal_message(self.world.now_ns(), code);
        if self.is_command(member) {
            message
        } else {
            FatalMessage { ending: Ending::Exit, ..message }
        }
    }

    fn client_ended(
        &self,
        state: &mut State,
        host: Host,
        reason: &str,
        panic: Option<Finding>,
        backtrace: Option<Arc<Backtrace>>,
    ) {
        // A client that has finished its lane gives no reason. Nothing restarts any other.
        if reason.is_empty()
            || !state.findings.is_empty()
            || self.client_cannot_start(state, host, reason)
        {
            return;
        }
        let finding = self.client_failure(state, host, reason, panic);
        state.findings.push(finding);
        state.stacks.panic = backtrace;
        state.quoted = state.mailboxes.contains_key(&host).then_some(host);
    }

    fn client_failure(
        &self,
        state: &State,
        host: Host,
        reason: &str,
        panic: Option<Finding>,
    ) -> Finding {
        match (self.script_on(host), panic) {
            (Some(script), _) => self.script_failure(script, reason),
            _ if host == CHECKER => self.condition_failure(state, reason),
            (None, Some(panic)) => panic,
            (None, None) => {
                let quoted = quote(reason);
                violation(
                    NO_EXIT,
                    self.world.now_ns(),
                    None,
                    format!("a client exited: {host}: {quoted}"),
                )
                .quoting(&quoted)
            }
        }
    }

    /// Returns whether a fault on the node itself explains the fatal message of its latest process, and counts it.
    pub(super) fn explains_exit(&self, state: &mut State, member: Member, message: &str) -> bool {
        self.poll_disk(state, member);
        let (now_ns, since_ns) = (self.world.now_ns(), state.node(member).last_start_ns);
        let has = |kinds| state.impairments.is_impaired(member, kinds, since_ns);
        let (is_full, is_damaged) = (has(&[NoSpace]), has(&[ReadDamage, Inconsistent, Wiped]));
        let process = &state.nodes[&member].process;
        // A program may find its disk full without a failed call.
        let mut errors = self.disk_errors(member).into_iter();
        let before = |id| process.earlier_errors.get(&id).copied().unwrap_or(0);
        let disk_error = reported_disk_error(message).filter(|excuse| {
            is_full && excuse.name == EXIT_NO_SPACE.name
                || errors.any(|(id, error, now)| before(id) < now && error.causes(excuse))
        });
        let is_buggified = process.buggified_ns.is_some_and(|at_ns| {
            self.system.is_engine() || now_ns <= at_ns + self.system.rules.recovery_ns
        });
        let candidates = [
            disk_error.map(|excuse| (excuse, message)),
            process.has_failed_open.then_some((&EXIT_FAILED_OPEN, message)),
            is_damaged.then_some((&EXIT_DAMAGE, message)),
            is_buggified.then_some((&EXIT_BUGGIFY, NO_EXIT)),
        ];
        candidates.into_iter().flatten().any(|(excuse, error)| {
            let failure = Failure::at(member, now_ns, error);
            state.excuses.excuse(excuse, [(member, since_ns..u64::MAX)], &failure)
        })
    }

    /// Returns the id and the error of each planned disk fault, and how often the node has received it.
    fn disk_errors(&self, member: Member) -> Vec<(u32, DiskError, u64)> {
        let faults = self.plan.faults.iter().filter(|it| matches!(it.fault, Fault::Disk(_)));
        let count = |id| self.world.disk.effect_on(member, FaultId(id)).errors;
        faults.map(|it| (it.id, DiskError::of(&it.fault), count(it.id))).collect()
    }

    /// Begins the record of a node's next process.
    pub(super) fn begin_process(&self, state: &mut State, member: Member) {
        self.report_panic(state, member);
        let earlier_errors =
            self.disk_errors(member).into_iter().map(|(id, _, count)| (id, count)).collect();
        state.node(member).process = Process { earlier_errors, ..Process::default() };
    }

    /// Handles what a process prints. It runs inside the kernel.
    pub(super) fn observe_output(&self, host: Host, text: &str) {
        let Some(member) = host.member() else { return };
        let (now_ns, mut state) = (self.world.now_ns(), self.state());
        if state.helpers.contains_key(&host) {
            return;
        }
        self.note_ready_line(&mut state, member, text);
        self.note_leader_line(&mut state, member, text);
        let process = &mut state.node(member).process;
        let had_panicked = process.output.panic().is_some();
        process.output.write(now_ns, text);
        if !had_panicked && process.output.panic().is_some() && self.is_command(member) {
            process.unreported_panic_ns = Some(now_ns);
            self.world.notify();
        }
    }

    /// Mettle sees the panics of any other node itself.
    fn is_command(&self, member: Member) -> bool {
        self.system.role_of(member).is_some_and(|role| matches!(role.main, Main::Command(_)))
    }

    /// Reports each panic or uncaught exception that its process has survived.
    pub(super) async fn check_panics(self) {
        let has_panicked = |node: &NodeState| node.process.unreported_panic_ns.is_some();
        while self.until(u64::MAX, |state| state.nodes.values().any(has_panicked)).await {
            self.until(self.world.now_ns() + STACK_NS, |_| false).await;
            self.report_panics();
        }
    }

    pub(super) fn report_panics(&self) {
        let state = &mut *self.state();
        Member::all(self.plan.members).for_each(|member| self.report_panic(state, member));
    }

    fn report_panic(&self, state: &mut State, member: Member) {
        let process = &mut state.node(member).process;
        if let Some((at_ns, panic)) = process.unreported_panic_ns.take().zip(process.output.panic())
        {
            let reason = format!("panicked: {}", quote(panic));
            self.report(
                state,
                violation(NO_PANIC, at_ns, None, format!("{member} {reason}"))
                    .on([member])
                    .quoting(&reason),
            );
        }
    }

    /// Checks each exit outside the kernel, where the disks can be inspected.
    pub(super) async fn check_exits(self) {
        while self.until(u64::MAX, |state| !state.unchecked_exits.is_empty()).await {
            let state = &mut *self.state();
            for exit in std::mem::take(&mut state.unchecked_exits) {
                self.check_exit(state, exit);
            }
        }
    }

    fn check_exit(&self, state: &mut State, exit: UncheckedExit) {
        let UncheckedExit { member, stop, message, abort } = exit;
        if self.explains_exit(state, member, &message.text) {
            return;
        }
        let Stop { at_ns, reason, .. } = state.timeline.stops[stop].clone();
        let quoted = quote(&message.text);
        if message.ending == Ending::LoggedPanic {
            let reason = match abort {
                Some(_) => format!("{member} {reason}{}", fatal_clause(&quoted)),
                None => format!("{member} panicked: {quoted}"),
            };
            let is_reported = self.report(
                state,
                violation(NO_PANIC, at_ns, None, reason).on([member]).quoting(&quoted),
            );
            state.timeline.stops[stop].explained = !is_reported;
            if is_reported && abort.is_some() {
                state.stacks.panic = abort;
            }
            return;
        }
        if self.policy_expects_exit(state, member) || self.waives(state, NO_EXIT) {
            return;
        }
        let why = if state.timeline.faults.is_empty() {
            "no fault was injected"
        } else if self.explains_errors(state, member) {
            &format!(
                "its fatal message does not report the disk error or the damage that it has met: print that just before \
                 the exit{} (the words are in docs/reference/excuses.md)",
                self.system.rules.spelled("", ", or return it")
            )
        } else {
            HEALTHY_DISK
        };
        // A usage text or a shutdown may follow the cause.
        let is_quoted =
            message.text.split(" | ").next().is_some_and(|cause| reason.contains(cause));
        let cause = if is_quoted { String::new() } else { fatal_clause(&quoted) };
        let last_words = if is_quoted { quote(&reason) } else { quoted };
        let reason = format!(
            "{member} exited: {}{cause}; {why}; {allowing} allows this",
            quote(&reason),
            allowing = self.system.rules.allowing("exits")
        );
        let finding = violation(NO_EXIT, at_ns, None, reason).on([member]).quoting(&last_words);
        state.timeline.stops[stop].explained = false;
        // A program that cannot start would only repeat that, and each start is costly.
        let cannot_start = self.is_command(member) && state.timeline.faults.is_empty();
        if cannot_start {
            if self.report(state, finding) {
                state.quoted = Some(Host::Member(member));
            }
        } else if self.system.is_engine() {
            state.findings.push(finding);
        } else {
            state.node(member).unexplained_exit.get_or_insert(finding);
        }
    }
}
