//! The `stop` fault: asks a process to end, and checks that it does so in time and without an error.

use mettle_checker::display::duration;
use mettle_excuses::Failure;
use mettle_excuses::table::{DELAYED_STOP, EXIT_STOP_TIMEOUT};
use mettle_libc::ExitStatus;
use mettle_plans::impairment::Impairment::{
    Buggified, ClockDrift, FaultyDisk, SlowDisk, Stalled, Targeted,
};
use mettle_plans::inject::Run as _;
use mettle_plans::inject::process::{Processes as _, end_ns};
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::{Run, State};
use crate::history::quote;
use crate::rules::{GRACEFUL_STOP, NO_EXIT, NO_HANG, violation};

const SIGTERM: i32 = 15;
/// By convention, a process that has handled a signal may exit with its number plus this.
const SIGNALLED: i32 = 128;

/// The graceful stop of one process.
#[derive(Default)]
pub(super) struct Stopping {
    /// Whether the process has asked its `Node` about a stop, and so needs no signal.
    pub(super) is_awaited: bool,
    pub(super) is_requested: bool,
    /// Whether its main function has returned `Ok`.
    pub(super) has_returned: bool,
    /// Why it has not ended cleanly, and its fatal message.
    error: Option<(String, String)>,
}

impl Run {
    /// Keeps the target down for the fault's duration, or until it has stopped if that takes longer.
    pub(super) async fn stop(&self, planned: &PlannedFault, resolved: &ResolvedTarget) {
        let members: Vec<Member> = resolved
            .group
            .iter()
            .copied()
            .filter(|it| self.request_stop(*it, planned.id))
            .collect();
        if members.is_empty() {
            self.state().skipped.insert(planned.id);
            return;
        }
        let (span, began_ns) = (self.fault_begins(planned, resolved), self.now_ns());
        self.had_effect(planned);
        let has_stopped =
            |state: &State| members.iter().all(|it| !state.nodes[it].stop.is_requested);
        self.within(self.system.rules.stop_ns, has_stopped).await;
        for &member in &members {
            self.check_stop(&mut self.state(), member, resolved.group.len(), began_ns);
            if !self.state().findings.is_empty() {
                // The threads stay, for their stacks.
                return;
            }
            self.kill(member, FaultId(planned.id));
        }
        self.sleep_until(end_ns(self, planned)).await;
        for member in members {
            self.release(member, FaultId(planned.id));
        }
        self.fault_ends(planned, span);
    }

    fn stop_signal(&self, member: Member) -> i32 {
        self.system.role_of(member).and_then(|role| role.stop_signal).unwrap_or(SIGTERM)
    }

    /// Returns false if the node is down, or already stopping.
    fn request_stop(&self, member: Member, id: u32) -> bool {
        let mut state = self.state();
        let node = state.node(member);
        if node.started_ns.is_none() || std::mem::replace(&mut node.stop.is_requested, true) {
            return false;
        }
        node.held_by.insert(id);
        let needs_signal = !node.stop.is_awaited && !self.system.is_engine();
        drop(state);
        if needs_signal {
            self.world.signal(Host::Member(member), self.stop_signal(member));
        }
        true
    }

    /// Records the exit of a process that was asked to stop. Only a clean one may lose no data.
    pub(super) fn stopped(
        &self,
        state: &mut State,
        member: Member,
        reason: String,
        message: String,
    ) {
        let (has_returned, signal) =
            (state.node(member).stop.has_returned, self.stop_signal(member));
        match self.world.exit_status(Host::Member(member)) {
            Some(ExitStatus::Code(code)) if [0, SIGNALLED + signal].contains(&code) => {
                state.count_check(GRACEFUL_STOP);
            }
            Some(ExitStatus::Returned) if has_returned => state.count_check(GRACEFUL_STOP),
            Some(ExitStatus::Signal(fatal)) if fatal == signal => {
                state.traffic.crash(self.world.now_ns());
                state.not_checked.insert(
                    self.system.rules.spelled("a graceful stop, because the process did not handle its stop signal",
"a graceful stop, because the process handled neither SIGTERM nor `Node::stopping`"),
                );
            }
            _ => {
                state.traffic.crash(self.world.now_ns());
                state.node(member).stop.error = Some((reason, message));
            }
        }
        self.record_crash(state, member, Some("stop"));
        self.process_ended(state, member);
    }

    /// Checks one of the `targets` of a stop.
    fn check_stop(&self, state: &mut State, member: Member, targets: usize, began_ns: u64) {
        if !state.findings.is_empty() {
            return;
        }
        // A node may wait for its peers or its clients, to hand over its work.
        let recovery_ns = if self.plan.members > 1 { self.system.rules.recovery_ns } else { 0 };
        let mut recent = state.impairments.periods(Targeted);
        recent.retain(|(_, time)| began_ns < time.end.saturating_add(recovery_ns));
        let is_delayed = !self.system.is_engine() && recent.len() > targets
            || state.impairments.is_impaired(
                member,
                &[Stalled, ClockDrift, FaultyDisk, SlowDisk, Buggified],
                began_ns,
            );
        let is_overdue = state.node(member).stop.is_requested;
        let last_words = state
            .node(member)
            .stop
            .error
            .as_ref()
            .map(|(error, _)| quote(error))
            .unwrap_or_default();
        let (waiver, is_explained, reason) = match state.node(member).stop.error.take() {
            Some((error, message)) => (
                NO_EXIT,
                self.explains_exit(state, member, &message)
                    || state.excuses.excuse(
                        &EXIT_STOP_TIMEOUT,
                        is_delayed.then_some((member, began_ns..u64::MAX)),
                        &Failure::at(member, self.now_ns(), &message),
                    ),
                format!(
                    "{member} stopped with an error: {}; {allowing} allows this",
                    quote(&error),
                    allowing = self.system.rules.allowing("exits")
                ),
            ),
            None if is_overdue => (
                NO_HANG,
                state.excuses.excuse(
                    &DELAYED_STOP,
                    is_delayed.then_some((member, began_ns..u64::MAX)),
                    &Failure::at(member, self.now_ns(), NO_HANG),
                ),
                format!(
                    "{member} does not stop: it still runs after {}; raise {setting}, or use {allowing}",
                    duration(self.system.rules.stop_ns),
                    setting = self.system.rules.setting("stop_within"),
                    allowing = self.system.rules.allowing("hangs")
                ),
            ),
            None => return,
        };
        if is_explained {
            state
                .not_checked
                .insert("a graceful stop that failed, because another fault disturbed it");
        } else if !self.waives(state, waiver) {
            self.report(
                state,
                violation(GRACEFUL_STOP, self.now_ns(), None, reason)
                    .on([member])
                    .quoting(&last_words),
            );
            state.hung.extend(is_overdue.then_some(Host::Member(member)));
        }
    }
}
