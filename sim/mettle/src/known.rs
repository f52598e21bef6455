//! Applies a test's list of known failures to its runs.

use std::path::Path;

use mettle_reports::timeline::FaultSpan;
use mettle_reports::verdict::{Finding, Verdict};
use mettle_scenarios::Plan;
use mettle_sweep::Requests;
use mettle_sweep::known::{self, Known, Match, Run, Server};

use crate::check::LINEARIZABILITY;
use crate::rules::{
    CONVERGE, GRACEFUL_STOP, NO_ERROR, NO_EXIT, NO_HANG, NO_PANIC, OWN_CHECKS, Rules, SETUP,
};

fn parse(text: &str) -> Result<Known, String> {
    Known::parse(text, |check| {
        let built_in =
            [LINEARIZABILITY, NO_PANIC, NO_ERROR, NO_EXIT, NO_HANG, CONVERGE, GRACEFUL_STOP, SETUP];
        built_in.contains(&check) || OWN_CHECKS.contains(&check)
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

fn facts<'a>(plan: &'a Plan, faults: &'a [FaultSpan]) -> Run<'a> {
    Run { server: &Server::Other, plan, faults, requests: Requests::default() }
}

/// Returns the entry that makes a finding a known failure.
pub(crate) fn find(
    rules: &Rules,
    plan: &Plan,
    faults: &[FaultSpan],
    finding: &Finding,
    earlier: &[Match],
) -> Option<Match> {
    list(rules)?.find(facts(plan, faults), finding, earlier)
}

/// Adds the known failures to the verdict, including any that ended the run.
pub(crate) fn settle(
    rules: &Rules,
    plan: &Plan,
    faults: &[FaultSpan],
    earlier: &[Match],
    verdict: &mut Verdict,
) {
    let Some(list) = list(rules) else { return };
    let last = list.take(facts(plan, faults), &mut verdict.findings, earlier);
    // The search of a partition ends at its first violation.
    let of_history = earlier.iter().filter(|it| it.finding.checker == LINEARIZABILITY);
    let stopped: Vec<&str> =
        last.iter().chain(of_history).map(|it| it.finding.checker.as_str()).collect();
    list.settle(&Server::Other, &[earlier, &last].concat(), &stopped, verdict);
}
