//! Collects the data for the HTML report: the checker's history view, plus faults, leaders and probes.

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::changes::changes;
use mettle_checker::display::row::of_history;
use mettle_checker::history::History;
use mettle_page::scene::{Scene, Stage};
use mettle_page::{Fault, Meanwhile, Page};
use mettle_scenarios::checks::id;
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::{Plan, fault as table};
use serde::Serialize;

use super::messages::{Messages, near};

use crate::commands::Commands;
use crate::excerpt::Excerpt;
use crate::guarantees::{CheckResult, examined};
use crate::timeline::{FaultSpan, Timeline};
use crate::verdict::{Finding, NOT_CHECKED, TimelineEvent, Verdict};
use crate::{untested, view};

/// The page's data other than the history and the faults. The timeline is flattened into it, so a new timeline field
/// needs no change here.
#[derive(Serialize)]
struct RunData<'a> {
    #[serde(flatten)]
    timeline: &'a Timeline,
    probes: &'a BTreeMap<String, u64>,
    /// The events that led to each check's first finding, by its id.
    courses: BTreeMap<&'a str, Vec<TimelineEvent>>,
    /// The id of each failed check, by its long name.
    ids: BTreeMap<&'a str, &'a str>,
    /// The nodes that have names, by their numbers.
    names: BTreeMap<usize, &'a str>,
    /// The ids of the checks that had no case.
    without_cases: Vec<&'a str>,
    /// The ids of the successful operations that were not checked.
    unchecked: Vec<u64>,
    /// Whether records without a member went through the proxy.
    proxy: bool,
    traffic_end_ns: u64,
    messages: Messages<'a>,
    guarantees: Vec<CheckResult<'a>>,
    commands: &'a Commands,
}

pub(super) fn collect<'a>(
    plan: &'a Plan,
    history: &History,
    verdict: &'a Verdict,
    timeline: &'a Timeline,
    commands: &'a Commands,
    excerpt: Excerpt,
) -> Page<'a> {
    let changes = changes(history, &timeline.placed);
    let stage = Stage { changes: Some(&changes), ..stage(plan, verdict, timeline) };
    let mut scene = Scene::new(of_history(history, &timeline.placed), stage).with_keys(history);
    scene.members = u64::from(plan.members);
    let operations = verdict.operations;
    let faults = timeline.faults_without_switches().map(fault);
    let run = run(plan, history, verdict, timeline, commands);
    Page {
        title: plan.title.clone(),
        view: view::of(verdict, None, excerpt),
        repro: verdict.with_build(&commands.again),
        figures: figures(verdict, scene.end),
        operations: [operations.ok, operations.fail, operations.unknown],

        violation: violation(verdict, history),
        revision: None,
        faults: faults.collect(),
        run: serde_json::to_value(run).expect("a timeline serializes: its map keys are strings"),
        scene,
    }
}

fn run<'a>(
    plan: &Plan,
    history: &History,
    verdict: &'a Verdict,
    timeline: &'a Timeline,
    commands: &'a Commands,
) -> RunData<'a> {
    let course = |it: &'a Finding| {
        (id(&it.checker), crate::story::of(verdict, verdict.finding(Some(&it.checker))))
    };
    let omissions = verdict.notes.iter().filter(|note| note.checker == NOT_CHECKED);
    RunData {
        timeline,
        probes: &verdict.probes,
        courses: verdict.findings.iter().map(course).collect(),
        ids: verdict.findings.iter().map(|it| (&*it.checker, id(&it.checker))).collect(),
        names: verdict.named_nodes().collect(),
        without_cases: untested::checks(verdict),
        unchecked: omissions.flat_map(|note| note.records.iter().copied()).collect(),
        proxy: verdict.features().any(|feature| feature == "proxy"),
        traffic_end_ns: plan.duration_ns,
        messages: near(&timeline.messages, &moments(verdict, timeline, history), timeline.end_ns),
        guarantees: examined(verdict),
        commands,
    }
}

pub(super) fn stage<'a>(plan: &Plan, verdict: &'a Verdict, timeline: &Timeline) -> Stage<'a> {
    Stage {
        deadline: plan.traffic.deadline_ns,
        base: Some(0),
        end: timeline.end_ns,
        counted: false,
        marked: verdict.lead().map_or(&[], |first| &first.records),
        changes: None,
    }
}

/// Converts a fault for the page, adding its family and its effect on the process. An unknown fault has no family.
fn fault(span: &FaultSpan) -> Fault<'_> {
    let row = table::named(&span.name);
    Fault {
        id: span.id,
        name: &span.name,
        family: DirectedTest::with_id(span.id)
            .map_or(row.map(|(family, _)| family.name), |_| Some("directed")),
        meanwhile: match row.map(|(_, kind)| kind.process_state) {
            None | Some(table::ProcessState::Running) => Meanwhile::Running,
            Some(table::ProcessState::Frozen) => Meanwhile::Frozen,
            Some(table::ProcessState::Down) => Meanwhile::Down,
        },
        target: span.shown_target(),
        start: span.start_ns,
        end: span.end_ns,
    }
}

fn figures(verdict: &Verdict, end_ns: u64) -> Vec<(String, String, String)> {
    let figure = |name: &str, value: String, small: String| (name.to_owned(), value, small);
    let hash: String = verdict.trace_hash.chars().take(16).collect();
    vec![
        figure("simulated", format!("{:.1} s", end_ns as f64 / 1e9), String::new()),
        figure("elections", verdict.leaders.to_string(), String::new()),
        figure("event hash", hash, "…".to_owned()),
    ]
}

/// Returns the times of interest: those of the findings and their evidence or, for a passing run, of the elections.
fn moments(verdict: &Verdict, timeline: &Timeline, history: &History) -> Vec<u64> {
    let Some(first) = verdict.lead() else {
        return timeline.leaders.iter().map(|leader| leader.at_ns).collect();
    };
    let evidence = history.records.iter().filter(|record| first.records.contains(&record.id));
    // A check that fails once often fails repeatedly, so use only its first finding.
    let mut checkers = BTreeSet::new();
    let found = verdict.findings.iter().filter(|finding| checkers.insert(&finding.checker));
    let found = found.filter_map(|finding| finding.at_ns);
    evidence.map(|record| record.call_ns).chain(found).collect()
}

/// Returns the time of the first finding or, if it has no time, the end of the last operation in its evidence.
fn violation(verdict: &Verdict, history: &History) -> Option<u64> {
    let first = verdict.lead()?;
    let evidence = history.records.iter().filter(|record| first.records.contains(&record.id));
    first.at_ns.or_else(|| evidence.map(|record| record.return_ns.unwrap_or(record.call_ns)).max())
}
