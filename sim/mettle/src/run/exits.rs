//! Checks that no process panics, and that an impairment explains each exit.

use mettle_libc::{Event, Exit};
use mettle_plans::impairment::Impairment::Recovering;
use mettle_reports::timeline::Stop;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::errors::HEALTHY_DISK;
use super::{Run, State};
use crate::history::quote;
use crate::rules::{NO_EXIT, NO_PANIC, violation};
use crate::scenario::probe;

impl Run {
    /// Handles what the kernel reports. It runs inside the kernel.
    pub(super) fn observe(&self, host: Host, happened: Result<Event, Exit>) {
        let (reason, backtrace) = match (happened, host.member()) {
            (Ok(event), Some(member)) => return self.reach(probe(event), member),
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
            if !reason.is_empty() {
                let exit = || {
                    violation(
                        NO_EXIT,
                        at_ns,
                        None,
                        format!("a client exited: {host}: {}", quote(&reason)),
                    )
                };
                state.findings.push(panic.unwrap_or_else(exit));
                state.backtrace = backtrace;
            }
            return;
        };
        let node = state.node(member);
        if panic.is_none() && !node.has_failed_call && !node.has_failed_open {
            state.unchecked_exits.push((member, state.timeline.stops.len()));
        }
        let explained = !panic.is_some_and(|panic| self.report(state, panic));
        if !explained {
            state.backtrace = backtrace;
        }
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
        if self.has_bad_disk(state, member)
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
