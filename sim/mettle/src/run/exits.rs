//! Checks that no process panics, and that an impairment explains each exit.

use mettle_libc::{Event, Exit};
use mettle_plans::impairment::Impairment::{Buggified, Recovering};
use mettle_reports::timeline::Stop;
use mettle_reports::verdict::Finding;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::errors::HEALTHY_DISK;
use super::published::CHECKER;
use super::{Run, State};
use crate::history::quote;
use crate::rules::{NO_EXIT, NO_PANIC, violation};
use crate::scenario::probe;

impl Run {
    /// Handles what the kernel reports. It runs inside the kernel.
    pub(super) fn observe(&self, host: Host, happened: Result<Event, Exit>) {
        let (reason, backtrace) = match (happened, host.member()) {
            (Ok(event), Some(member)) => return self.reach(probe(event), Some(member)),
            (Ok(_), None) => return,
            (Err(Exit::Ended(reason)), _) => (reason, None),
            (Err(Exit::Panicked(message, backtrace)), _) => {
                (format!("panicked: {message}"), Some(backtrace))
            }
        };
        let (at_ns, state) = (self.world.now_ns(), &mut *self.state());
        let panic = backtrace
            .is_some()
            .then(|| violation(NO_PANIC, at_ns, None, format!("{host} {reason}")));
        let Some(member) = host.member() else {
            // A client that has finished its lane gives no reason. Nothing restarts any other.
            if !reason.is_empty() && state.findings.is_empty() {
                let finding = self.client_failure(state, host, &reason, panic);
                state.findings.push(finding);
                state.stacks.panic = backtrace;
            }
            return;
        };
        let node = state.node(member);
        if panic.is_none() && !node.has_failed_call && !node.has_failed_open {
            if node.stop.is_requested {
                return self.stopped(state, member, reason);
            }
            state.unchecked_exits.push((member, state.timeline.stops.len()));
        }
        let explained = !panic.is_some_and(|panic| self.report(state, panic));
        if !explained {
            state.stacks.panic = backtrace;
        }
        state.traffic.crash();
        self.record_crash(state, member, None);
        self.process_ended(state, member);
        self.unsettle(state, member);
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
                let reason = format!("a client exited: {host}: {}", quote(reason));
                violation(NO_EXIT, self.world.now_ns(), None, reason)
            }
        }
    }

    /// Returns whether something on the node itself explains that its process has ended with an error.
    pub(super) fn explains_exit(&self, state: &mut State, member: Member, at_ns: u64) -> bool {
        self.explains_errors(state, member)
            || !self.system.is_engine()
                && state.impairments.is_impaired(member, &[Buggified], at_ns)
    }

    /// Checks each exit outside the kernel, where the disks can be inspected.
    pub(super) async fn check_exits(self) {
        while self.until(u64::MAX, |state| !state.unchecked_exits.is_empty()).await {
            let state = &mut *self.state();
            for (member, stop) in std::mem::take(&mut state.unchecked_exits) {
                self.check_exit(state, member, stop);
            }
        }
    }

    fn check_exit(&self, state: &mut State, member: Member, stop: usize) {
        let (Stop { at_ns, reason, .. }, has_peers) =
            (state.timeline.stops[stop].clone(), self.plan.members > 1);
        // A node may exit by design when it loses its peers or its lease.
        if self.explains_exit(state, member, at_ns)
            || has_peers && state.impairments.is_any_impaired(&[Recovering], at_ns)
            || self.waives(state, NO_EXIT)
        {
            return;
        }
        let why = if has_peers || state.timeline.faults.is_empty() {
            self.why_unexplained(state)
        } else {
            HEALTHY_DISK.to_owned()
        };
        let reason =
            format!("{member} exited: {}; {why}; `.allow_exits()` allows this", quote(&reason));
        let finding = violation(NO_EXIT, at_ns, None, reason);
        state.timeline.stops[stop].explained = false;
        if self.system.is_engine() {
            state.findings.push(finding);
        } else {
            state.node(member).unexplained_exit.get_or_insert(finding);
        }
    }
}
