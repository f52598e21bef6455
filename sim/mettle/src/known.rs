//! Applies a test's list of known failures to its runs.

use std::collections::BTreeSet;
use std::path::Path;

use mettle_reports::timeline::FaultSpan;
use mettle_reports::verdict::{Finding, Verdict};
use mettle_scenarios::Plan;
use mettle_sweep::Requests;
use mettle_sweep::known::{self, Known, Match, Run, Server};

use crate::check::OF_HISTORY;
use crate::rules::{
    CONVERGE, GRACEFUL_STOP, NO_ERROR, NO_EXIT, NO_HANG, NO_PANIC, OWN_CHECKS, Rules, SETUP,
};

fn parse(text: &str) -> Result<Known, String> {
    Known::parse(text, |check| {
        let built_in = [NO_PANIC, NO_ERROR, NO_EXIT, NO_HANG, CONVERGE, GRACEFUL_STOP, SETUP];
        built_in.contains(&check) || OF_HISTORY.contains(&check) || OWN_CHECKS.contains(&check)
    })
}

/// Returns the text of a valid list.
pub(crate) fn load(path: &Path) -> Result<String, String> {
    let text = known::read(path)?;
    parse(&text).map_err(|why| format!("{}: {why}", path.display()))?;
    Ok(text)
}

fn list(rules: &Rules) -> Option<Known> {
    parse(rules.known.as_ref()?).ok()
}

/// What has happened in a run so far.
#[derive(Clone, Copy)]
pub(crate) struct Events<'a> {
    pub(crate) faults: &'a [FaultSpan],
    /// The ids of the faults that had an effect.
    pub(crate) effective: &'a BTreeSet<u32>,
    pub(crate) matches: &'a [Match],
}

/// Calls `work` with what a signature can ask about a run.
fn with_facts<T>(plan: &Plan, events: Events<'_>, work: impl FnOnce(Run<'_>) -> T) -> T {
    // A signature takes a fault without an end for an instant. Here it is one that still lasts.
    let lasting =
        |span: &FaultSpan| FaultSpan { end_ns: span.end_ns.or(Some(u64::MAX)), ..span.clone() };
    let faults = &events.faults.iter().map(lasting).collect::<Vec<_>>();
    let effective = faults.iter().filter(|span| events.effective.contains(&span.id));
    let effects = effective.map(|span| (span.id, span.members.iter().copied().collect())).collect();
    let requests = Requests::default();
    work(Run { server: &Server::Other, plan, faults, effects: &effects, requests })
}

/// Returns the entry that makes a finding a known failure.
pub(crate) fn find(
    rules: &Rules,
    plan: &Plan,
    events: Events<'_>,
    finding: &Finding,
) -> Option<Match> {
    let list = list(rules)?;
    with_facts(plan, events, |run| list.find(run, finding, events.matches))
}

/// Adds the known failures to the verdict, including any that ended the run.
pub(crate) fn settle(rules: &Rules, plan: &Plan, events: Events<'_>, verdict: &mut Verdict) {
    let Some(list) = list(rules) else { return };
    let earlier = events.matches;
    let last = with_facts(plan, events, |run| list.take(run, &mut verdict.findings, earlier));
    let all = [earlier, &last].concat();
    with_facts(plan, events, |run| list.explain_limits(run, &mut verdict.findings, &all));
    // The check of a history or a partition ends at its first violation.
    let of_history = earlier.iter().filter(|it| OF_HISTORY.contains(&&*it.finding.checker));
    let stopped: Vec<&str> =
        last.iter().chain(of_history).map(|it| it.finding.checker.as_str()).collect();
    list.settle(&Server::Other, &all, &stopped, verdict);
}
