//! Builds a run's verdict: its findings, its totals, and what it did not check.

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::display::row::Row;
use mettle_checker::history::Outcome;
use mettle_plans::planner::failed_syncs;
use mettle_reports::timeline::Leadership;
use mettle_reports::verdict::{
    self, Claim, FaultCount, Finding, LEADER_CHANGES, NOT_CHECKED, Operations, Status, Verdict,
};
use mettle_scenarios::Plan;
use mettle_world::member::Member;
use mettle_world::trace::{Keep, Kind, Trace};

use crate::history_check;
use crate::{holds, portfolio};

use crate::planned_actions::name_of;
use crate::requested;
use crate::rules::{CONVERGE, NO_ERROR, NO_EXIT, NO_HANG, NO_PANIC, OWN_CHECKS};
use crate::run::{Ended, State};
use crate::system::System;

/// The names of a run's totals in its verdict.
pub(crate) const THREAD_SWITCHES: &str = "thread switches";
pub(crate) const HOLDS: &str = "holds";
pub(crate) const SYNCS: &str = "syncs";
pub(crate) const BYTES_SENT: &str = "bytes sent";
pub(crate) const ERRORS: &str = "errors";
pub(crate) const RESTARTS: &str = "restarts";
pub(crate) const CAUGHT_PANICS: &str = "caught panics";
pub(crate) const BUGGIFIED: &str = "buggified";
/// The calls that no fault would have excused. It is present if a sweep needs some.
pub(crate) const STEADY_CALLS: &str = "steady calls";
/// Precedes something that the test asks for, for the number of times that it worked.
pub(crate) const REQUESTED: &str = "worked: ";
/// Precedes a key that a node has published.
pub(crate) const PUBLISHED: &str = "published ";
/// Precedes the name of a program's assertion, for the number of times that it held.
pub(crate) const ASSERTION: &str = "assertion ";
/// Precedes the name of a check, for the number of its violations that were allowed.
pub(crate) const WAIVED: &str = "waived ";
/// The label of the note that nodes wake each other through memory.
pub(crate) const SHARING: &str = "sharing";

pub(crate) fn verdict(
    plan: &Plan,
    system: &System,
    ended: &Ended,
    rows: &[Row],
    trace: &Trace,
) -> Verdict {
    let Ended { state, totals, .. } = ended;
    let count = |outcome| rows.iter().filter(|row| row.outcome == outcome).count() as u64;
    let operations = Operations {
        ok: count(Outcome::Ok),
        fail: count(Outcome::Fail),
        unknown: count(Outcome::Unknown),
    };
    let mut findings = state.findings.clone();
    findings.extend(shortfall(plan, operations.ok, state.timeline.faults.len() as u64));
    if findings.is_empty() {
        findings.extend(vacuity(system, state, operations.ok));
    }
    findings.sort_by_key(|finding| (finding.verdict, finding.at_ns));
    let mut notes = notes(plan, system, ended);
    let disk = failed_syncs::unlike_linux(plan, |id| state.effective.contains(&id));
    notes.extend(disk.map(|it| inconclusive(verdict::DISK, it)));

    let examined = [
        (history_check::name(system), operations.ok),
        (NO_PANIC, totals.threads),
        (NO_ERROR, state.service.examined),
        (NO_HANG, state.service.examined),
        (NO_EXIT, u64::from(plan.members) + state.restarts),
        (CONVERGE, u64::from(!state.waived.contains_key(CONVERGE))),
    ];
    let mut verdict = Verdict {
        version: verdict::VERSION,
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        plants: Vec::new(),
        verdict: Status::Pass,
        checker: None,
        check: None,
        reason: None,
        course: Vec::new(),
        other_courses: BTreeMap::new(),
        claims: claims(system, state, operations.ok),
        nodes: Member::all(plan.members).map(|member| system.node_name(member)).collect(),
        sim_seconds: state.timeline.end_ns as f64 / 1e9,
        operations,
        traffic: BTreeMap::new(),
        faults: fault_counts(plan, system, state),
        probes: state.probes.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect(),
        examined: examined
            .into_iter()
            .chain(state.checks.clone())
            .map(|(name, count)| (name.to_owned(), count))
            .collect(),
        seen: counters(plan, system, ended),
        leaders: state.timeline.leaders.len() as u64,
        trace_hash: format!("{:032x}", trace.hash()),
        plan_hash: plan_hash(plan),
        system: Some(match system.rules.file_system {
            crate::FileSystem::Posix => "a test program".to_owned(),
            other => format!("a test program on a {other} file system"),
        }),
        build: None,
        notes,
        directed_tests: Vec::new(),
        exempt_permille: None,
        findings,
    };
    verdict.conclude();
    verdict
}

fn claims(system: &System, state: &State, ok: u64) -> Vec<Claim> {
    let own_checks = OWN_CHECKS.iter().filter_map(|check| state.checks.get(check)).sum();
    history_check::claim(system, ok)
        .into_iter()
        .chain(Claim::of(own_checks, "own check", "satisfied"))
        .collect()
}

fn plan_hash(plan: &Plan) -> String {
    let trace = Trace::new(Keep::Nothing);
    trace.record(
        0,
        None,
        Kind::Note,
        format_args!("{}", Plan { tape: None, ..plan.clone() }.print()),
    );
    format!("{:032x}", trace.hash())
}

/// Returns a finding if the run would pass only because it checked nothing.
fn vacuity(system: &System, state: &State, ok: u64) -> Option<Finding> {
    let reason = if system.has_model() {
        (ok == 0).then_some("no operation succeeded, so nothing was checked")
    } else {
        let has_checked = OWN_CHECKS.iter().any(|check| state.checks.contains_key(check));
        (!has_checked).then_some(
            "nothing was checked: no script or final check ended, and no condition was evaluated",
        )
    };
    Some(inconclusive("floor", reason?.to_owned()))
}

fn counters(
    plan: &Plan,
    system: &System,
    Ended { state, totals, .. }: &Ended,
) -> BTreeMap<String, u64> {
    let sites = &state.sites;
    let named = [
        (THREAD_SWITCHES, totals.switches),
        (HOLDS, state.holds.len() as u64),
        (SYNCS, totals.syncs),
        (BYTES_SENT, totals.bytes_sent),
        ("system calls", totals.calls),
        ("bytes written", totals.bytes_written),
        (ERRORS, state.service.errors),
        (RESTARTS, state.restarts),
        (CAUGHT_PANICS, state.caught_panics),
        (BUGGIFIED, sites.buggified.keys().map(|site| sites.counts[site]).sum()),
    ];
    let mut counters = state.counters.clone();
    counters.extend(named.map(|(name, count)| (name.to_owned(), count)));
    counters.extend(state.waived.iter().map(|(check, count)| (format!("{WAIVED}{check}"), *count)));
    counters.extend(state.excuses.counters());
    counters.extend(sites.counts.iter().map(|(site, count)| (site.to_string(), *count)));
    counters.extend(state.published.roles.keys().map(|key| (format!("{PUBLISHED}{key}"), 1)));
    counters.extend(
        state.assertions.iter().map(|(name, count)| (format!("{ASSERTION}{name:?}"), *count)),
    );
    let requested = requested::counts(plan, system, state).into_iter();
    counters.extend(requested.map(|(what, count)| (format!("{REQUESTED}{what}"), count)));
    if requested::needs_steady_calls(plan, system) {
        counters.insert(STEADY_CALLS.to_owned(), state.service.examined);
    }
    let may_change = |leader: &Leadership| {
        system.members_of(Some(system.role_name(Member::of(leader.member)))).len() > 1
    };
    if state.timeline.leaders.iter().any(may_change) {
        counters.insert(LEADER_CHANGES.to_owned(), state.leader_changes(system));
    }
    counters.extend(plan.focus.map(|it| (portfolio::describe(it).0.to_owned(), 1)));
    counters.extend(state.hung.iter().map(|host| (format!("hung {host}"), 1)));
    counters
}

/// The texts have no numbers, so that the summary can count the runs that share one.
fn notes(plan: &Plan, system: &System, Ended { state, totals, .. }: &Ended) -> Vec<Finding> {
    let waived = state.waived.keys().map(|check| match check.as_str() {
        CONVERGE => format!("`{check}`, because a node with a damaged disk may stop"),
        _ => format!("`{check}`, because the test allows its violations"),
    });
    let traffic = match (state.service.succeeded, state.service.examined) {
        _ if !state.findings.is_empty() || !system.has_model() => None,
        (0, _) => Some("the traffic, because none of its operations succeeded"),
        _ if plan.focus.is_some() => plan.focus.map(|focus| portfolio::describe(focus).1),
        (_, 0) => {
            Some("errors and timeouts, because the cluster was always starting or recovering")
        }
        _ => None,
    };
    let others = state.not_checked.iter().copied().chain(traffic).map(str::to_owned);
    let others = others.chain(
        state.escapes.iter().map(|it| format!("a call that failed with ENOSYS: {}", it.reason)),
    );
    let others = others.chain(state.failed_sidecars.iter().map(|name| {
        format!("a node's process `{name}`, which exited with an error: only the first process must stay up")
    }));
    let others = others.chain(state.synced_outside());
    let keys = system
        .conditions
        .iter()
        .map(|it| it.key)
        .filter(|key| !state.published.roles.contains_key(key));
    let unpublished: BTreeSet<_> = keys
        .map(|key| format!("the conditions on {key:?}, because no node published it"))
        .collect();
    let unknown =
        system.rules.spelled("no role has the key `leader`", "no node has called `set_leader`");
    let guess = format!("{unknown}, so the target `leader` meant any node");
    let guess = state.has_guessed_leader.then(|| inconclusive("faults", guess));
    let warning = "warning: the nodes share a thread pool or a channel, so work may run on the wrong machine: \
                   remove `.single_process()`, or add `.allow_shared_wakeups()` if that is intended";
    guess
        .into_iter()
        .chain(totals.has_shared_wakeup.then(|| inconclusive(SHARING, warning.to_owned())))
        .chain(waived.chain(others).chain(unpublished).map(|what| inconclusive(NOT_CHECKED, what)))
        .collect()
}

fn inconclusive(checker: &str, reason: String) -> Finding {
    Finding::new(Status::Unknown, checker, reason)
}

/// Returns a finding if the run did less than the scenario's `[floor]` asks for.
fn shortfall(plan: &Plan, ok: u64, fired: u64) -> Option<Finding> {
    let counts = [
        (ok, plan.floor.ok_operations, "operations succeeded"),
        (fired, plan.floor.faults_fired, "faults fired"),
    ];
    let (count, least, what) = counts.into_iter().find(|(count, least, _)| count < least)?;
    Some(inconclusive("floor", format!("{count} {what}, and the scenario asks for {least}")))
}

fn fault_counts(plan: &Plan, system: &System, state: &State) -> Vec<FaultCount> {
    let mut counts: BTreeMap<&str, FaultCount> = BTreeMap::new();
    for planned in plan.faults.iter().filter(|planned| !holds::is_hold(planned)) {
        let name = name_of(system, planned);
        let count = counts.entry(name).or_insert_with(|| FaultCount {
            name: name.to_owned(),
            armed: 0,
            fired: 0,
            effect: 0,
            skipped: 0,
        });
        count.armed += 1;
        count.fired +=
            state.timeline.faults.iter().filter(|span| span.id == planned.id).count() as u64;
        count.effect += u64::from(state.effective.contains(&planned.id));
        count.skipped += u64::from(state.skipped.contains(&planned.id));
    }
    counts.into_values().collect()
}
