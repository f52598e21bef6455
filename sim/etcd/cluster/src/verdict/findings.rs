//! Combines the findings of the history checker, the observer and the minimum-activity check into one verdict.
//!
//! A violation outranks a failure to converge, which outranks too little activity. Violations are ordered so that the
//! likely cause comes first: a violation inside the members precedes a later one in the client history. Availability
//! violations come last, because most other bugs also cause unavailability.

mod counts;

use mettle_world::member::Member;
use std::collections::BTreeMap;
use std::hash::Hasher as _;

use mettle_checker::build::Build;
use mettle_checker::history::Record;
use mettle_checker::service::ServiceCheck;
use mettle_checker::{CHECKERS, LINEARIZABILITY, Report, Verdict as Ruling};
use mettle_observe::rules::ALWAYS_EXAMINED;
use mettle_observe::spec::RunSpec;

use mettle_reports::verdict::{
    CHECKED_OPERATIONS, Claim, FaultCount, Finding, Status, VERSION, Verdict,
};
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::settings::Floor;
use mettle_scenarios::{Plan, checks};
use siphasher::sip128::{Hasher128 as _, SipHasher13};

use crate::context::ledger::cuts_power;
use crate::error::HarnessError;
use crate::outcome::{Convergence, Miss, Outcome, Violation};
use crate::sabotage::sabotaged;
use crate::target::Scope;
use crate::verdict::responses::seen;

/// The checker results for a run, and the context needed to rank them.
#[derive(Clone, Copy, Debug)]
pub(super) struct CheckResults<'a> {
    /// The history checker's report.
    pub(super) judgement: &'a Report,
    /// The results of the availability checks.
    pub(super) service: &'a [ServiceCheck],
    /// The share of the run that was exempt from the availability checks.
    pub(super) exempt_permille: Option<u32>,
    /// The history.
    pub(super) records: &'a [Record],
    /// Whether the members report the internal events that the observer's checks need.
    pub(super) tells_facts: bool,
    /// The checks that decide the verdict.
    pub(super) scope: Scope,
    /// The name of the system.
    pub(super) system: &'a str,
    /// Why each part that the scenario asks for did not run.
    pub(super) unrun: &'a [String],
}

/// Computes the verdict of a run.
pub(super) fn verdict(
    spec: &RunSpec,
    outcome: &Outcome,
    judged: &CheckResults<'_>,
) -> Result<Verdict, HarnessError> {
    let CheckResults { judgement, exempt_permille, records, scope, system, .. } = judged;
    if let Some(panic) = outcome.panic.as_ref().filter(|panic| panic.member.is_none()) {
        let (location, message) = (panic.location.clone(), panic.message.clone());
        return Err(HarnessError::Panic { location, message });
    }
    if outcome.convergence == Convergence::NotReached && outcome.panic.is_none() {
        return Err(HarnessError::NotConverged);
    }
    let faults = counts::by_kind(&outcome.faults, &spec.plan().dropped);
    let findings = ranked(spec, outcome, judged, &faults);
    let (findings, notes): (Vec<_>, Vec<_>) =
        findings.into_iter().partition(|it| scope.counts(&it.checker));
    let mut examined = examined(outcome, judged);
    examined.retain(|check, _| scope.counts(check));
    let directed = outcome.timeline.faults.iter().filter_map(|span| DirectedTest::with_id(span.id));
    let checked = (CHECKED_OPERATIONS.to_owned(), judgement.figures.ok);
    let claims = [
        Claim::of(judgement.figures.ok, "operation", "linearizable"),
        Claim::of(judgement.figures.events, "watch event", "right, and in order"),
    ];
    let mut verdict = Verdict {
        version: VERSION,
        scenario: spec.plan().scenario.clone(),
        seed: spec.seed,
        plants: spec.plants.iter().map(ToString::to_string).collect(),
        verdict: Status::Pass,
        checker: None,
        check: None,
        reason: None,
        claims: claims.into_iter().flatten().collect(),
        nodes: Member::all(spec.plan().members).map(|member| member.to_string()).collect(),
        sim_seconds: outcome.timeline.end_ns as f64 / 1e9,
        operations: outcome.operations,
        traffic: outcome.traffic.clone(),
        faults,
        probes: outcome.probes.clone(),
        course: Vec::new(),
        other_courses: BTreeMap::new(),
        examined,
        seen: seen(records).into_iter().chain(consequences(outcome)).chain([checked]).collect(),
        leaders: outcome.timeline.leaders.len() as u64,
        trace_hash: format!("{:032x}", outcome.hash.global),
        plan_hash: plan_hash(spec.plan()),
        findings,
        system: Some((*system).to_owned()),
        build: Some(Build::current()),
        notes,
        directed_tests: directed.map(|test| test.name().to_owned()).collect(),
        exempt_permille: *exempt_permille,
    };
    verdict.conclude();
    Ok(verdict)
}

/// Returns all findings, the likely cause first.
fn ranked(
    spec: &RunSpec,
    outcome: &Outcome,
    judged: &CheckResults<'_>,
    faults: &[FaultCount],
) -> Vec<Finding> {
    let CheckResults { judgement, service, records, scope, .. } = judged;
    let (broken, inconclusive) = history(judgement, records);
    let mut observed = observed(outcome);
    // The checks of files and of administration run after the traffic, each in turn.
    if *scope == Scope::Executable {
        observed.sort_by_key(|finding| finding.at_ns);
    }
    let mut findings = by_cause(broken, observed);
    findings.extend(convergence(outcome));
    if *scope == Scope::Executable && !spec.faults.iter().any(|it| cuts_power(&it.fault)) {
        // Some releases acknowledge every write early, and only a power loss makes that the cause of anything else.
        let early = checks::long_name(checks::COMMITTED_DURABLE);
        findings.sort_by_key(|it| it.checker == early);
    }
    findings.extend(service.iter().filter_map(|check| unavailability(check, outcome)));
    findings.extend(inconclusive);
    if let Some(doubt) = &outcome.doubt {
        for finding in findings.iter_mut().filter(|it| it.verdict == Status::Broken) {
            (finding.verdict, finding.reason) =
                (Status::Unknown, format!("{doubt}; otherwise: {}", finding.reason));
        }
    }
    let too_little = judged.unrun.iter().cloned().chain(floor(spec, outcome, judgement, faults));
    findings.extend(too_little.map(|reason| finding(Status::Unknown, "floor", reason)));
    let unexamined = unexamined(spec, outcome, judged).into_iter();
    findings.extend(unexamined.map(|reason| finding(Status::Unknown, "examined", reason)));
    findings.sort_by_key(|finding| finding.verdict);
    for finding in &mut findings {
        complete(finding, records);
        let mut exits = outcome.timeline.stops.iter().map(|exit| &exit.reason);
        let quoted = exits.rfind(|reason| !reason.is_empty() && finding.reason.contains(*reason));
        finding.fatal_message = finding.fatal_message.take().or(quoted.cloned());
    }
    findings
}

/// Names a violation's anomaly, also in front of its reason, and the members that it concerns.
fn complete(finding: &mut Finding, records: &[Record]) {
    let called = finding
        .records
        .iter()
        .filter_map(|id| records.get(*id as usize))
        .map(|it| it.member as u32);
    let nodes = finding.nodes.iter().copied().chain(called).filter(|node| *node > 0);
    let mut whole = finding.clone().on(nodes);
    if finding.verdict == Status::Unknown {
        whole.anomaly = None;
    } else if let Some(name) = mettle_reports::checks::anomaly(&finding.checker) {
        whole = Finding { reason: format!("{name}: {}", whole.reason), ..whole }.named(name);
    }
    *finding = whole;
}

/// Returns the hash of a plan's printed form, as 32 hex digits. The recorded workload is excluded, because replaying it
/// gives the same run as generating it. Dropped faults do not affect the run, and are excluded too.
pub(crate) fn plan_hash(plan: &Plan) -> String {
    let mut hasher = SipHasher13::new();
    hasher.write(Plan { tape: None, dropped: Vec::new(), ..plan.clone() }.print().as_bytes());
    format!("{:032x}", hasher.finish128().as_u128())
}

pub(super) fn finding(verdict: Status, checker: &str, reason: String) -> Finding {
    Finding::new(verdict, checker, reason)
}

/// Merges the findings of the observer and the history checker, earliest first. A history violation is dated by the
/// last record in its evidence, and has no time if the evidence is empty.
fn by_cause(mut history: Vec<Finding>, observed: Vec<Finding>) -> Vec<Finding> {
    let at_ns = |finding: &Finding| finding.at_ns.unwrap_or(u64::MAX);
    // Each list keeps its internal order.
    let first = history.first().map_or(u64::MAX, at_ns);
    let (mut all, later): (Vec<Finding>, Vec<Finding>) =
        observed.into_iter().partition(|finding| at_ns(finding) <= first);
    all.append(&mut history);
    all.extend(later);
    all
}

fn violation(checker: &str, reason: String, at_ns: u64) -> Finding {
    Finding { at_ns: Some(at_ns), ..finding(Status::Broken, checker, reason) }
}

/// Returns the violation that an availability check found, if any.
fn unavailability(check: &ServiceCheck, outcome: &Outcome) -> Option<Finding> {
    let found = check.finding.clone()?;
    let finding = violation(check.name, found.reason, found.at_ns);
    // A check of elections cites no operation, and is dated by the election that was one too many.
    let elected = outcome.timeline.leaders.iter().filter(|it| it.at_ns == found.at_ns);
    Some(Finding { records: found.evidence, ..finding }.on(elected.map(|it| it.member)))
}

/// Returns the violations that the history checker found, and its inconclusive checks.
fn history(judgement: &Report, records: &[Record]) -> (Vec<Finding>, Vec<Finding>) {
    let (mut broken, mut inconclusive) = (Vec::new(), Vec::new());
    for check in &judgement.checks {
        match &check.verdict {
            Ruling::Legal => {}
            Ruling::Broken(violation) => broken.push(unnamed(violation, records)),
            Ruling::Unknown(doubt) => inconclusive.push(Finding {
                records: doubt.evidence.clone(),
                ..finding(Status::Unknown, doubt.checker, doubt.reason.clone())
            }),
        }
    }
    if sabotaged!("broken guarantees are left out") {
        broken.clear();
    }
    (broken, inconclusive)
}

fn unnamed(violation: &mettle_checker::Violation, records: &[Record]) -> Finding {
    // A record's id is its index in `records`.
    let ended_ns =
        |id: &u64| records.get(*id as usize).map(|it| it.return_ns.unwrap_or(it.call_ns));
    // That flag belongs to `mettle-check`. A run knows its cluster's settings.
    let reason = match violation.reason.split_once("; pass --believe ") {
        Some((reason, _)) => reason.to_owned(),
        None => violation.reason.clone(),
    };
    Finding {
        at_ns: violation.evidence.iter().filter_map(ended_ns).max(),
        records: violation.evidence.clone(),
        anomaly: violation.anomaly.map(str::to_owned),
        ..finding(Status::Broken, violation.checker, reason)
    }
}

/// Returns a violation of a history as a verdict shows it.
pub(super) fn of_violation(violation: &mettle_checker::Violation, records: &[Record]) -> Finding {
    let mut finding = unnamed(violation, records);
    complete(&mut finding, records);
    finding
}

/// Returns the findings of a history. `times` dates the violations that have no record as evidence.
pub(super) fn of_history(
    report: &Report,
    records: &[Record],
    times: &BTreeMap<&str, u64>,
) -> Vec<Finding> {
    let (mut findings, inconclusive) = history(report, records);
    for finding in &mut findings {
        complete(finding, records);
        finding.at_ns = finding.at_ns.or(times.get(&*finding.checker).copied());
    }
    findings.extend(inconclusive);
    findings
}

/// Returns the violations detected during the run, including unexplained exits and panics.
fn observed(outcome: &Outcome) -> Vec<Finding> {
    let mut findings = Vec::new();
    for Violation { rule, members, reason, at_ns } in &outcome.violations {
        findings.push(
            violation(&checks::long_name(rule), reason.clone(), *at_ns).on(members.iter().copied()),
        );
    }
    for exit in outcome.timeline.stops.iter().filter(|exit| !exit.explained) {
        let (member, why) = (exit.member, &exit.reason);
        let reason = format!("m{member} exited, and no injected fault explains the exit: {why}");
        findings.push(violation("members_stay_up", reason, exit.at_ns).on([member]).quoting(why));
    }
    if let Some(panic) = &outcome.panic {
        let member = panic.member.map_or_else(String::new, |member| format!("{member} "));
        let reason = format!("{member}panicked at {}: {}", panic.location, panic.message);
        findings.push(
            violation("no_panic", reason, panic.at_ns).on(panic.member).quoting(&panic.message),
        );
    }
    findings
}

fn convergence(outcome: &Outcome) -> Option<Finding> {
    let (status, check, Miss { members, reason }) = match &outcome.convergence {
        Convergence::NotReached | Convergence::Converged { .. } | Convergence::NotOwed { .. } => {
            return None;
        }
        Convergence::CutShort => {
            (Status::Unknown, "converge", &Miss::on([], "the run was cut short".to_owned()))
        }
        Convergence::Missed(miss) => (Status::NoConvergence, "converge", miss),
        Convergence::HashesDiffer(miss) => (Status::Broken, "hashes_agree", miss),
        Convergence::HashInsensitive(miss) => (Status::Broken, "hash_sensitive", miss),
    };
    Some(finding(status, check, reason.clone()).on(members.iter().copied()))
}

/// Returns a reason for each minimum-activity requirement that the run missed.
fn floor(
    spec: &RunSpec,
    outcome: &Outcome,
    judgement: &Report,
    faults: &[FaultCount],
) -> Vec<String> {
    let fired = |faults: &[FaultCount]| faults.iter().map(|fault| fault.fired).sum::<u64>();
    let switches = fired(&outcome.faults) - fired(faults);
    let mut counts = vec![
        ("successful operations checked", judgement.figures.ok, spec.floor.ok_operations),
        ("faults fired", fired(faults), spec.floor.faults_fired.saturating_sub(switches)),
        ("watch events delivered", judgement.figures.events, spec.floor.watch_events),
    ];
    let written = [Floor::WRITTEN_FAULTS, Floor::NAMED_TESTS, Floor::WRITTEN_OPERATIONS];
    for (word, floor) in spec.floor.traffic.iter().filter(|it| !written.contains(&it.0.as_str())) {
        counts.push((word, outcome.traffic.get(word).copied().unwrap_or(0), *floor));
    }
    let reason = |(what, count, floor)| {
        format!("too little activity for a verdict: {count} {what}, but `[floor]` requires {floor}")
    };
    counts.into_iter().filter(|(_, count, floor)| count < floor).map(reason).collect()
}

/// Returns a reason for each history or observer check that should have had something to examine, but did not.
fn unexamined(spec: &RunSpec, outcome: &Outcome, judged: &CheckResults<'_>) -> Vec<String> {
    let left_out = &spec.floor.not_examined;
    let unknown = left_out.iter().filter(|name| !CHECKERS.contains(&name.as_str())).map(|name| {
        format!("`not_examined` lists `{name}`, which is not the name of a history check")
    });
    let reason = |name: &str| format!("the check {name} had nothing to examine in this run");
    let empty = judged.judgement.checks.iter().filter(|it| it.examined == 0).map(|it| it.name);
    let history =
        empty.filter(|name| examinable(spec, name) && !left_out.iter().any(|it| it == name));
    let observer = ALWAYS_EXAMINED
        .into_iter()
        .filter(|rule| judged.tells_facts && !outcome.examined.contains_key(rule))
        .map(|rule| reason(checks::id(&checks::long_name(rule))));
    unknown.chain(history.map(reason)).chain(observer).collect()
}

/// Returns whether the check `name` must have something to examine in every run of `plan`. Other checks depend on
/// chance; a multi-seed sweep lists those that examined nothing in any run.
fn examinable(spec: &RunSpec, name: &str) -> bool {
    let traffic = &spec.traffic;
    match name {
        // The converge phase sends linearizable and serializable reads to every member.
        "assumptions" | "header" | LINEARIZABILITY | "serializable" | "session" => true,
        "watch.created" | "watch.ordered" | "watch.unique" | "watch.range" | "watch.reliable"
        | "watch.resumable" | "watch.event" | "watch.header" | "watch.live" => {
            traffic.evidence || traffic.watchers > 0
        }
        // Progress notifications are not listed: they occur only in periods without events.
        "watch.prev_kv" => traffic.evidence,
        _ => false,
    }
}

/// Returns the counters of the faults' effects on the network and the disks.
fn consequences(outcome: &Outcome) -> impl Iterator<Item = (String, u64)> {
    outcome.consequences.iter().map(|(name, count)| (format!("fault {name}"), *count))
}

/// Returns the number of cases that each check examined.
fn examined(outcome: &Outcome, judged: &CheckResults<'_>) -> BTreeMap<String, u64> {
    let observer =
        outcome.examined.iter().map(|(rule, examined)| (checks::long_name(rule), *examined));
    let history = judged.judgement.checks.iter().map(|check| (check.name, check.examined));
    let service = judged.service.iter().map(|check| (check.name, check.examined));
    let offline = history.chain(service).map(|(name, examined)| (name.to_owned(), examined));
    offline.chain(observer).collect()
}

#[cfg(test)]
mod tests;
