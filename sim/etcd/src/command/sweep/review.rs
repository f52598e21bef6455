//! Decides whether a sweep has tested enough, and lists what it never reached.

use mettle_reports::sweep::page;
use mettle_reports::verdict::{AVAILABILITY_REQUESTS, FaultCount, LEADER_CHANGES};
use mettle_scenarios::fault;
use mettle_scenarios::kinds::Requirement;
use mettle_sweep::RunRecord;
use mettle_sweep::driver::{Objection, Remarks, Review, Summary};
use serde::Serialize;

use super::super::repro;
use super::coverage::{EVERYTHING, Pairs, Unreached};
use super::{portfolio, written};
use crate::parent::Program;

/// A kind of fault that fired this often in a sweep without any effect indicates a harness bug.
const FIRED_ENOUGH: u64 = 30;

/// Likewise for a kind that was scheduled this often. This catches faults that are always skipped or never triggered.
const ARMED_ENOUGH: u64 = 100;

/// What a sweep has not tested. These fields are part of the output of `--json`.
#[derive(Debug, Serialize)]
pub(super) struct Gaps {
    pub(super) faults_without_effect: Vec<String>,
    /// The kinds of fault that never fired, except those that need an executable.
    pub(super) faults_never_fired: Vec<&'static str>,
    /// The families of checks that no run has tested, and a change of leader if no run had one.
    not_tested: Vec<&'static str>,
    pairs: Pairs,
    unreached: Unreached,
    /// The coverage that a sweep of this size requires but lacks. If there is any, the sweep's result is unknown.
    pub(super) missing: Vec<String>,
    /// The empty cells of the matrix that no exclusion explains.
    #[serde(rename = "gaps")]
    empty_cells: Vec<String>,
}

impl Gaps {
    pub(super) fn of(summary: &Summary) -> Gaps {
        let unreached = Unreached::of(&summary.probes, &summary.examined, &summary.seen);
        let full_runs = summary.scenarios.get(EVERYTHING).map_or(0, |usage| usage.runs);
        let is_idle = |fault: &&FaultCount| {
            (fault.fired >= FIRED_ENOUGH || fault.armed >= ARMED_ENOUGH) && fault.effect == 0
        };
        let idle = summary.faults.iter().filter(is_idle);
        let is_search = portfolio::is_default(|name| summary.scenarios.contains_key(name));
        let mut missing = unreached.clone().missing(full_runs);
        missing.extend(unreached.missing_probes(if is_search { summary.runs } else { 0 }));
        let mut not_tested = summary.coverage.untested_families();
        not_tested
            .extend((summary.seen.get(LEADER_CHANGES) == Some(&0)).then_some("a change of leader"));
        Gaps {
            not_tested,
            faults_without_effect: idle.map(|fault| fault.name.clone()).collect(),
            faults_never_fired: never_fired(&summary.faults),
            pairs: Pairs::of(&summary.seen, summary.faults.len()),
            missing,
            unreached,
            empty_cells: summary.coverage.gaps(),
        }
    }
}

fn never_fired(faults: &[FaultCount]) -> Vec<&'static str> {
    let kinds = fault::all().map(|(_, kind)| kind);
    let kinds = kinds.filter(|kind| !Requirement::from(*kind).is_executable());
    let kinds = kinds.filter(|kind| !mettle_scenarios::kinds::shipped::is_switch(kind.word));
    let has_fired = |name: &str| faults.iter().any(|fault| fault.name == name && fault.fired > 0);
    kinds.map(|kind| kind.word).filter(|name| !has_fired(name)).collect()
}

pub(super) struct Reviewer {
    program: Program,
    written: written::Totals,
}

impl Reviewer {
    pub(super) fn new(program: Program) -> Reviewer {
        Reviewer { program, written: written::Totals::default() }
    }
}

impl Review for Reviewer {
    fn add(&mut self, run: &RunRecord) {
        self.written.add(run);
    }

    fn remarks(&self, summary: &Summary) -> Remarks {
        let Gaps { faults_without_effect, pairs, unreached, missing, not_tested, .. } =
            Gaps::of(summary);
        let listed = |what: &str, names: &[String]| {
            (!names.is_empty()).then(|| format!("{what}: {}", names.join(", ")))
        };
        let objections = [
            listed("required coverage is missing", &missing).map(Objection::Unknown),
            listed("faults that never had an effect", &faults_without_effect).map(Objection::Error),
        ];
        let requests = summary
            .seen
            .get(AVAILABILITY_REQUESTS)
            .filter(|_| !not_tested.contains(&"availability"));
        let rows = [
            ("server", self.program.executables.map(repro::flags)),
            (
                "availability",
                requests.map(|it| format!("checked for {it} requests of the workloads")),
            ),
            ("not tested", (!not_tested.is_empty()).then(|| not_tested.join(", "))),
        ];
        let checked = format!(
            "checked for linearizability: {} of the {} successful operations; {} sent",
            summary.checked_operations, summary.ok_operations, summary.sent_operations,
        );
        let coverage =
            [checked].into_iter().chain(pairs.line()).chain(summary.coverage.gaps_line());
        let coverage = coverage.chain(unreached.lines(summary.runs)).map(|line| ("coverage", line));
        // The last operations of a storage job can lie beyond the end of the traffic, but only few.
        let missed = (summary.missed_crashes > summary.runs / 10).then(|| {
            Objection::Unknown(format!(
                "{} runs ended before their crash point",
                summary.missed_crashes
            ))
        });
        let idle = self.written.objections().map(Objection::Unknown);
        Remarks {
            objections: objections.into_iter().flatten().chain(idle).chain(missed).collect(),
            rows: rows.into_iter().filter_map(|(label, text)| Some((label, text?))).collect(),
            more_rows: coverage.collect(),
            sections: page::coverage_sections(&summary.coverage) + &unreached.section(),
        }
    }
}
