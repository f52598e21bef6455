//! Checks that each call, and each `open` of an engine, returns in time.

use crate::rules::{HUNG_CALL, HUNG_OPEN};
use std::collections::BTreeMap;

use mettle_checker::display::{duration, time};
use mettle_excuses::Failure;
use mettle_excuses::table::DELAYED_CALL;
use mettle_plans::impairment::Impairment::{
    Buggified, ClockDrift, FaultyDisk, IoError, NoSpace, SlowDisk, Stalled,
};
use mettle_scenarios::time::SECOND;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::errors::{Attempt, Failed};
use super::lanes::Step;
use super::{Run, State};
use crate::rules::{NO_HANG, violation};

/// The interval at which the pending calls are checked (ns).
const POLL_NS: u64 = SECOND / 4;
/// The calls of an engine's scripts have the lanes from this one on.
const FIRST_SCRIPT: u16 = 100;

/// The calls that have not returned, and are not yet overdue.
#[derive(Default)]
pub(super) struct Pending {
    by_lane: BTreeMap<u16, Call>,
    last_return_ns: u64,
}

struct Call {
    /// The step and its record, or `None` for `open` and for the call of a script.
    step: Option<(Step, usize)>,
    script: Option<usize>,
    began_ns: u64,
    /// The time that the system has spent on other calls meanwhile (ns). A busy engine need not be fair.
    queued_ns: u64,
}

impl Pending {
    pub(super) fn begin(&mut self, lane: u16, step: Option<(Step, usize)>, began_ns: u64) {
        self.by_lane.insert(lane, Call { step, script: None, began_ns, queued_ns: 0 });
    }

    pub(super) fn begin_in_script(&mut self, script: usize, began_ns: u64) {
        let call = Call { step: None, script: Some(script), began_ns, queued_ns: 0 };
        self.by_lane.insert(FIRST_SCRIPT + script as u16, call);
    }

    pub(super) fn end_in_script(&mut self, script: usize, now_ns: u64) {
        self.end(FIRST_SCRIPT + script as u16, now_ns);
    }

    /// Returns the record of the oldest pending write that was called at `since_ns` or later.
    pub(super) fn first_write_since(&self, since_ns: u64) -> Option<usize> {
        let calls = self.by_lane.values().filter(|call| since_ns <= call.began_ns);
        let steps = calls.filter_map(|call| call.step.as_ref());
        steps.filter(|(step, _)| step.is_write).map(|(_, record)| *record).min()
    }

    pub(super) fn end(&mut self, lane: u16, now_ns: u64) {
        let Some(ended) = self.by_lane.remove(&lane) else { return };
        let from_ns = ended.began_ns.max(std::mem::replace(&mut self.last_return_ns, now_ns));
        for other in self.by_lane.values_mut() {
            other.queued_ns += now_ns - from_ns.max(other.began_ns);
        }
    }
}

impl Run {
    pub(super) async fn check_hangs(self) {
        while self.state().findings.is_empty() {
            self.until(self.world.now_ns() + POLL_NS, |_| false).await;
            let state = &mut *self.state();
            let mut calls = std::mem::take(&mut state.pending.by_lane);
            let mut overdue: Vec<_> =
                calls.extract_if(.., |_, call| self.is_overdue(state, call)).collect();
            state.pending.by_lane = calls;
            overdue.sort_by_key(|(_, call)| call.began_ns);
            for (lane, call) in overdue {
                self.report_hang(state, lane, &call);
            }
        }
    }

    /// Waits until the calls that are pending now have returned or are overdue.
    pub(super) async fn await_calls(&self) {
        let now_ns = self.world.now_ns();
        self.until(u64::MAX, |state| state.pending.by_lane.values().all(|it| now_ns < it.began_ns))
            .await;
    }

    /// Records the stacks of the hosts that may be responsible for a hang.
    pub(super) fn collect_stacks(&self) {
        let hosts = self.state().hung.clone();
        for host in hosts {
            let script = self.script_on(host).map(|index| &self.system.scripts[index]);
            let name = script.map_or(host.to_string(), |script| format!("{host} ({script})"));
            let threads = self.world.stacks(host).into_iter().map(|thread| (name.clone(), thread));
            self.state().stacks.threads.extend(threads);
        }
    }

    fn limit_ns(&self, call: &Call) -> u64 {
        match (&call.step, call.script) {
            (Some((step, _)), _) => step.deadline_ns,
            (None, Some(_)) => self.plan.traffic.deadline_ns,
            (None, None) => self.system.rules.recovery_ns,
        }
    }

    fn is_overdue(&self, state: &mut State, call: &Call) -> bool {
        let (now_ns, limit_ns, member) =
            (self.world.now_ns(), self.limit_ns(call), Member::first());
        if !self.system.is_engine() {
            // A client times out by itself, unless it blocks its runtime.
            return self.left_ns(state, call.began_ns, limit_ns.saturating_add(POLL_NS)) == 0;
        }
        self.poll_disk(state, member);
        let mut delays = vec![Stalled, ClockDrift, SlowDisk, NoSpace, Buggified];
        // An engine may retry for as long as its disk fails.
        delays.extend(
            state.impairments.is_impaired(member, &[IoError], now_ns).then_some(FaultyDisk),
        );
        let unimpaired_ns = state.impairments.unimpaired_ns(member, &delays, call.began_ns..now_ns);
        // The time in the queue is capped, so that the run ends.
        let queued_ns = call.queued_ns.min(self.plan.duration_ns + self.plan.converge_ns);
        let is_late = |taken_ns: u64| limit_ns < taken_ns.saturating_sub(queued_ns);
        if is_late(unimpaired_ns) {
            let deducted_ns = now_ns - call.began_ns - unimpaired_ns + queued_ns;
            return self.left_ns(state, call.began_ns, limit_ns + deducted_ns) == 0;
        }
        let mut excuses = || {
            let causes = delays.iter().flat_map(|kind| state.impairments.periods(*kind));
            let failure = Failure::new(member, call.began_ns..=now_ns, NO_HANG);
            state.excuses.excuse(&DELAYED_CALL, causes, &failure)
        };
        is_late(now_ns.saturating_sub(call.began_ns)) && !excuses()
    }

    fn report_hang(&self, state: &mut State, lane: u16, call: &Call) {
        let (member, began_ns) = (Member::first(), call.began_ns);
        let overdue = format!(
            "has not returned after {}, not counting pauses and disk delays",
            duration(self.limit_ns(call))
        );
        let finding = match &call.step {
            Some((step, id)) if !self.system.is_engine() => {
                return self.call_failed(
                    state,
                    Attempt { lane, step, began_ns, record: Some(*id) },
                    Failed::Timeout,
                );
            }
            Some((step, id)) => {
                let op = self.describe(step);
                violation(
                    NO_HANG,
                    began_ns,
                    Some(*id),
                    format!(
                        "a call hangs: {op} {overdue}; raise the scenario's `deadline`, or use {allowing}"
, allowing = self.system.rules.allowing("hangs")),
).named(HUNG_CALL)
            }
            None if let Some(script) = call.script => {
                let script = &self.system.scripts[script];
                let reason = format!(
                    "a call hangs: `with_engine` in {script} {overdue}; raise `deadline`, or use {allowing}",
                    allowing = self.system.rules.allowing("hangs")
                );
                violation(NO_HANG, began_ns, None, reason).named(HUNG_CALL)
            }
            None => {
                let since_ns = state.node(member).opening_since_ns.unwrap_or(began_ns);
                let reason = format!(
                    "`open` hangs: no attempt since {} has returned, and the limit is {}; raise {setting}, \
                     or use {allowing}",
                    time(since_ns),
                    duration(self.limit_ns(call)),
                    setting = self.system.rules.setting("recover_within"),
                    allowing = self.system.rules.allowing("hangs")
                );
                violation(NO_HANG, since_ns, None, reason).named(HUNG_OPEN)
            }
        };
        if self.report(state, finding.on([member])) {
            state.hung = vec![Host::Member(member)];
        }
    }
}
