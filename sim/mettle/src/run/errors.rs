//! Checks that an impairment explains each call that fails.
//!
//! Only its disk explains an engine's error. A cluster may also fail while it starts, during and after any fault, and
//! on the connections that a fault has left stale. A single refusal is always valid, but a long series is not.

use crate::rules::HUNG_CALL;
use std::collections::BTreeMap;

use mettle_checker::display::{duration, time};
use mettle_excuses::{Failure, table};
use mettle_plans::impairment::Impairment::{self, Recovering, Targeted, Unsettled, Wiped};
use mettle_world::member::Member;

use super::lanes::{Purpose, Step, client_host};
use super::{Run, State};
use crate::history::quote;
use crate::rules::{NO_ERROR, NO_HANG, violation};

pub(super) const HEALTHY_DISK: &str =
    "the process has had no I/O error, and has read no damaged data";
pub(super) const DISTURBED: &[Impairment] = &[Recovering, Unsettled];

/// How a call failed.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Failed<'a> {
    Error(&'a str),
    Timeout,
    Refused,
    Unreachable(&'a str),
}

/// One attempt at a step. It has no record if the client could not connect.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    pub(super) lane: u16,
    pub(super) step: &'a Step,
    pub(super) began_ns: u64,
    pub(super) record: Option<usize>,
}

/// What the clients have seen of the system's availability.
#[derive(Default)]
pub(crate) struct Service {
    /// The calls and opens that ended with an error or a timeout.
    pub(crate) errors: u64,
    /// The calls of the traffic that succeeded, and those of them that no fault or start would have excused.
    pub(crate) succeeded: u64,
    pub(crate) examined: u64,
    first_success_ns: Option<u64>,
    /// For each lane, the errors that were put down to a stale connection or to its search for the leader.
    excused: BTreeMap<u16, u32>,
    /// For reads and for writes, the start (ns) and the length of the current series of refusals.
    refusals: [Option<(u64, u32)>; 2],
}

impl Service {
    pub(super) fn has_served(&self) -> bool {
        self.first_success_ns.is_some()
    }

    pub(super) fn expect_stale_connections(&mut self) {
        self.excused.clear();
    }
}

impl Run {
    pub(super) fn call_succeeded(&self, state: &mut State, attempt: Attempt<'_>) {
        let Attempt { lane, step, began_ns, .. } = attempt;
        state.service.first_success_ns.get_or_insert(self.world.now_ns());
        state.service.refusals[usize::from(step.is_write)] = None;
        if step.purpose == Purpose::Planned {
            state.service.succeeded += 1;
            state.service.examined += u64::from(self.is_steady(state, began_ns));
        }
        if self.system.is_engine() {
            self.spread_damage(state, Member::first());
        } else if step.is_write
            && self.is_steady(state, began_ns)
            && !state.impairments.is_any_impaired(DISTURBED, 0)
        {
            // This client has found the leader.
            state.service.excused.insert(lane, self.plan.members);
        }
    }

    /// Returns whether the system has had the time to start and to recover before `at_ns`, and no fault since.
    pub(super) fn is_steady(&self, state: &State, at_ns: u64) -> bool {
        self.system.is_engine()
            || self.ready_ns(state) <= at_ns && !state.impairments.is_any_impaired(DISTURBED, at_ns)
    }

    /// Returns when a cluster's start is over (ns). One node may serve before the others are ready.
    pub(super) fn ready_ns(&self, state: &State) -> u64 {
        let start_ns = if self.plan.members > 1 { self.system.rules.recovery_ns } else { 0 };
        state.service.first_success_ns.map_or(u64::MAX, |first_ns| first_ns + start_ns)
    }

    pub(super) fn call_failed(&self, state: &mut State, attempt: Attempt<'_>, failed: Failed<'_>) {
        let is_error = matches!(failed, Failed::Error(_) | Failed::Timeout);
        state.service.errors += u64::from(is_error);
        // `converge` checks the final operations, which are repeated until they succeed.
        let is_repeated =
            attempt.step.purpose == Purpose::Final && !(is_error && self.system.is_engine());
        let check = if failed == Failed::Timeout { NO_HANG } else { NO_ERROR };
        let failure = &Failure::new(0_u64, attempt.began_ns..=self.world.now_ns(), check);
        // With an intact quorum, a refusal needs no excuse, and a long series of them has none.
        let may_stop = self.plan.members == 1 || self.may_stop(state);
        let is_of_disk =
            !is_repeated && (is_error || may_stop) && self.disks_excuse(state, failure);
        if is_repeated || is_of_disk && may_stop {
            state.service.refusals = [None; 2];
        } else if is_of_disk || !is_error || self.recovery_excuses(state, failure) {
            self.count_refusal(state, attempt, failed);
        } else if self.system.is_engine() || !self.search_excuses(state, attempt.lane, failure) {
            self.report_error(state, attempt, failed);
        }
    }

    /// A client does not say which node failed its call, so the disk of any may be the cause.
    pub(super) fn disks_excuse(&self, state: &mut State, failure: &Failure<'_>) -> bool {
        let mut faulty: Vec<_> = Member::all(self.plan.members).collect();
        faulty.retain(|member| self.explains_errors(state, *member));
        let wiped = state.impairments.periods(Wiped).into_iter().filter(|_| self.plan.members > 1);
        state.excuses.excuse(
            &table::NODE_DISK,
            faulty.into_iter().map(|it| (it, 0..u64::MAX)),
            failure,
        ) || state.excuses.excuse(&table::WIPED_NODE, wiped, failure)
    }

    fn recovery_excuses(&self, state: &mut State, failure: &Failure<'_>) -> bool {
        let ready_ns = self.ready_ns(state);
        let mut causes = vec![(Member::first(), 0..ready_ns)];
        causes.extend(DISTURBED.iter().flat_map(|kind| state.impairments.periods(*kind)));
        !self.system.is_engine()
            && (state.excuses.excuse(&table::RECOVERING_CLUSTER, causes, failure)
                || self.holds_excuse(state, ready_ns, failure))
    }

    /// A client may try each follower before the leader. After a fault, each node may also have a stale connection.
    fn search_excuses(&self, state: &mut State, lane: u16, failure: &Failure<'_>) -> bool {
        let (excuse, most) = if state.impairments.is_any_impaired(DISTURBED, 0) {
            (&table::STALE_CONNECTION, 2 * self.plan.members - 1)
        } else {
            (&table::LEADER_SEARCH, self.plan.members - 1)
        };
        let excused = state.service.excused.entry(lane).or_default();
        *excused += 1;
        *excused <= most && state.excuses.excuse(excuse, [(0_u64, 0..u64::MAX)], failure)
    }

    fn report_error(&self, state: &mut State, attempt: Attempt<'_>, failed: Failed<'_>) {
        let (op, why) = (self.describe(attempt.step), self.why_unexplained(state));
        if let Failed::Error(error) = failed {
            let reason = format!(
                "a call failed: {op}: {}; {why}; {allowing} allows this",
                quote(error),
                allowing = self.system.rules.allowing("errors")
            );
            self.report(
                state,
                violation(NO_ERROR, self.world.now_ns(), attempt.record, reason)
                    .quoting(&quote(error)),
            );
        } else {
            let limit = duration(attempt.step.deadline_ns);
            let reason = format!(
                "a call got no reply: {op} timed out after {limit}; {why}; raise the scenario's `deadline`, or use \
                 {allowing}",
                allowing = self.system.rules.allowing("hangs")
            );
            if self.report(
                state,
                violation(NO_HANG, attempt.began_ns, attempt.record, reason).named(HUNG_CALL),
            ) {
                state.suspect_all(Some(client_host(attempt.lane)));
            }
        }
    }

    fn count_refusal(&self, state: &mut State, attempt: Attempt<'_>, failed: Failed<'_>) {
        let (Attempt { step, began_ns, record, .. }, limit_ns) =
            (attempt, self.system.rules.recovery_ns);
        if state.service.first_success_ns.is_none() && (record.is_none() || began_ns < limit_ns) {
            return;
        }
        let kinds = if self.system.is_engine() { &[Targeted] } else { DISTURBED };
        let series = &mut state.service.refusals[usize::from(step.is_write)];
        let current = series.take().filter(|it| !state.impairments.is_any_impaired(kinds, it.0));
        let (since_ns, count) =
            current.map_or((began_ns, 1), |(since_ns, count)| (since_ns, count + 1));
        // A client needs this many attempts to get past all followers.
        if began_ns < since_ns + limit_ns || count <= self.refusals_max() * (self.plan.members + 1)
        {
            *series = Some((since_ns, count));
            return;
        }
        let last = match failed {
            Failed::Error(error) => quote(error),
            Failed::Timeout => "timed out".to_owned(),
            Failed::Refused => {
                match record.and_then(|id| state.traffic.history[id].refusal.as_ref()) {
                    Some(reason) => format!("did not happen: {}", quote(reason)),
                    None => "did not happen".to_owned(),
                }
            }
            Failed::Unreachable(error) => format!("cannot connect: {}", quote(error)),
        };
        let reason = format!(
            "no {} succeeds: {count} attempts failed in {}, and the last was {}: {last}; {}; {allowing} allows this",
            if step.is_write { "write" } else { "read" },
            duration(began_ns - since_ns),
            self.describe(step),
            self.why_unexplained(state),
            allowing = self.system.rules.allowing("errors")
        );
        self.report(
            state,
            violation(NO_ERROR, self.world.now_ns(), record, reason).named("refused service"),
        );
    }

    pub(super) fn open_failed(&self, member: Member, error: &str) {
        let state = &mut *self.state();
        state.service.errors += 1;
        state.node(member).has_failed_open = true;
        let cause = self.explains_errors(state, member).then_some((member, 0..u64::MAX));
        let failure = Failure::at(member, self.world.now_ns(), NO_ERROR);
        if !state.excuses.excuse(&table::NODE_DISK, cause, &failure) {
            let reason = format!(
                "`open` failed: {}; {}; {allowing} allows this",
                quote(error),
                self.why_unexplained(state),
                allowing = self.system.rules.allowing("errors")
            );
            self.report(
                state,
                violation(NO_ERROR, self.world.now_ns(), None, reason)
                    .on([member])
                    .quoting(&quote(error)),
            );
        }
    }

    pub(super) fn why_unexplained(&self, state: &State) -> String {
        if let Some(at_ns) = state.unexplained_election_ns
            && self.world.now_ns() < at_ns + self.system.rules.recovery_ns
        {
            return format!("the leader changed at {}, and no fault explains that", time(at_ns));
        }
        match state.timeline.faults.iter().max_by_key(|span| span.end_ns) {
            None => "no fault was injected".to_owned(),
            Some(_) if self.system.is_engine() => HEALTHY_DISK.to_owned(),
            Some(last) => {
                let deadline_ns = self.plan.traffic.deadline_ns;
                let holds =
                    if self.held_since(self.world.now_ns().saturating_sub(2 * deadline_ns)) > 0 {
                        "; threads were held briefly around the call, which can expose a deadlock"
                    } else {
                        ""
                    };
                format!(
                    "the last fault ({}) had ended at {}, longer before than {setting}{holds}",
                    last.name.replace('_', " "),
                    time(last.end_ns.unwrap_or(self.world.now_ns())),
                    setting = self.system.rules.setting("recover_within")
                )
            }
        }
    }
}
