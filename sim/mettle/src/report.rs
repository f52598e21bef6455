//! The child's side of a job: runs it, checks the history, and writes the verdict and the report.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use mettle_checker::display::printable;
use mettle_checker::display::row::Row;
use mettle_checker::history::Outcome;
use mettle_libc::LogLine;
use mettle_plans::shrink::FaultActivation;
use mettle_reports::commands::Commands;
use mettle_reports::program::{self, Program};
use mettle_reports::summary::course;
use mettle_reports::verdict::{
    self, FaultCount, Finding, Operations, Status, TimelineEvent, Verdict,
};
use mettle_scenarios::Plan;
use mettle_world::trace::{Columns, Keep, Kind, Line, Topic, Trace};

use crate::check::LINEARIZABILITY;
use crate::history::line;
use crate::job::{Job, Judged};
use crate::run::{self, CONVERGE, Ended, NO_PANIC, State};
use crate::system::System;

/// The events that a report lists. Thread switches are only hashed.
const LISTED: [Kind; 5] = [Kind::Net, Kind::Disk, Kind::Client, Kind::Fault, Kind::Process];
/// The number of events that are shown before a time, and after it.
const AROUND: [usize; 2] = [20, 5];

/// The names of a run's totals in its verdict.
pub(crate) const THREAD_SWITCHES: &str = "thread switches";
pub(crate) const SYNCS: &str = "syncs";
pub(crate) const BYTES_SENT: &str = "bytes sent";

pub(crate) fn perform(job: &Job, system: &System) -> Result<Judged, String> {
    let is_listed = job.report.is_some() || job.around_ns.is_some();
    let trace = Trace::new(if is_listed { Keep::Kinds(LISTED.into()) } else { Keep::Nothing });
    let mut ended = run::simulate(&job.plan, job.fork, system, trace.clone())
        .map_err(|escape| escape.to_string())?;
    let history = &ended.state.traffic.history;
    let rows = history.iter().enumerate().map(|(id, record)| {
        let (ask, is_write) = system.workload.describe(&record.op).unwrap_or_default();
        record.row(id, ask, is_write)
    });
    let rows: Vec<Row> = rows.collect();
    ended.state.findings.extend(system.workload.check(history));
    let verdict = verdict(&job.plan, &ended, &rows, &trace);
    let lines = trace.take_lines();
    let events = job.around_ns.map(|at_ns| around(&lines, at_ns)).unwrap_or_default();
    let spans = ended.state.timeline.faults.iter();
    let strikes = spans.map(|span| FaultActivation {
        id: span.id,
        target: span.target.clone(),
        start_ns: span.start_ns,
    });
    let judged = Judged { verdict, strikes: strikes.collect(), events };
    if let Some((directory, program)) = &job.report {
        let report = Report { directory, program, plan: &job.plan, verdict: &judged.verdict };
        report
            .write(ended, rows, &lines)
            .map_err(|error| format!("cannot write {}: {error}", directory.display()))?;
    }
    Ok(judged)
}

fn around(lines: &[Line], at_ns: u64) -> [Vec<String>; 2] {
    let (before, after) = lines.split_at(lines.partition_point(|line| line.at_ns <= at_ns));
    let shown =
        [&before[before.len().saturating_sub(AROUND[0])..], &after[..after.len().min(AROUND[1])]];
    shown.map(|lines| lines.iter().map(Line::to_string).collect())
}

fn verdict(plan: &Plan, ended: &Ended, rows: &[Row], trace: &Trace) -> Verdict {
    let Ended { state, totals, .. } = ended;
    let count = |outcome| rows.iter().filter(|row| row.outcome == outcome).count() as u64;
    let operations = Operations {
        ok: count(Outcome::Ok),
        fail: count(Outcome::Fail),
        unknown: count(Outcome::Unknown),
    };
    let mut findings = state.findings.clone();
    findings.extend(shortfall(plan, operations.ok, state.timeline.faults.len() as u64));
    findings.sort_by_key(|finding| (finding.verdict, finding.at_ns));
    let first = findings.first();
    let seen = [
        (THREAD_SWITCHES, totals.switches),
        (SYNCS, totals.syncs),
        (BYTES_SENT, totals.bytes_sent),
    ];
    let seen = seen
        .into_iter()
        .chain([("system calls", totals.calls), ("bytes written", totals.bytes_written)]);
    let examined = [(LINEARIZABILITY, operations.ok), (NO_PANIC, totals.threads), (CONVERGE, 1)];
    let guess = "no node has called `set_leader`, so the target `leader` meant any node";
    let plan_hash = Trace::new(Keep::Nothing);
    plan_hash.record(
        0,
        None,
        Kind::Note,
        format_args!("{}", Plan { tape: None, ..plan.clone() }.print()),
    );
    Verdict {
        version: verdict::VERSION,
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        plants: Vec::new(),
        verdict: first.map_or(Status::Pass, |finding| finding.verdict),
        checker: first.map(|finding| finding.checker.clone()),
        check: first.map(|finding| finding.checker.clone()),
        reason: first.map(|finding| finding.reason.clone()),
        course: first.map_or_else(Vec::new, |finding| lead_up(finding, state, rows)),
        sim_seconds: state.timeline.end_ns as f64 / 1e9,
        operations,
        traffic: BTreeMap::new(),
        faults: fault_counts(plan, state),
        probes: state.probes.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect(),
        examined: examined.into_iter().map(|(name, count)| (name.to_owned(), count)).collect(),
        seen: seen
            .map(|(name, count)| (name.to_owned(), count))
            .chain(state.counters.clone())
            .collect(),
        leaders: state.timeline.leaders.len() as u64,
        trace_hash: format!("{:032x}", trace.hash()),
        plan_hash: format!("{:032x}", plan_hash.hash()),
        system: Some("a test program".to_owned()),
        build: None,
        notes: state
            .has_guessed_leader
            .then(|| inconclusive("faults", guess.to_owned()))
            .into_iter()
            .collect(),
        directed_tests: Vec::new(),
        exempt_permille: None,
        findings,
    }
}

fn inconclusive(checker: &str, reason: String) -> Finding {
    Finding {
        verdict: Status::Unknown,
        checker: checker.to_owned(),
        reason,
        at_ns: None,
        records: Vec::new(),
    }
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

/// Returns the faults, exits and operations that led to a finding.
fn lead_up(finding: &Finding, state: &State, rows: &[Row]) -> Vec<TimelineEvent> {
    let evidence = finding.records.iter().map(|id| &rows[*id as usize]);
    let mut events = course(finding, &state.timeline, &[]);
    events.extend(evidence.map(|row| TimelineEvent {
        at_ns: row.call,
        words: line(row),
        record: Some(row.id),
    }));
    events.sort_by_key(|event| event.at_ns);
    events
}

fn fault_counts(plan: &Plan, state: &State) -> Vec<FaultCount> {
    let mut counts: BTreeMap<&str, FaultCount> = BTreeMap::new();
    for planned in &plan.faults {
        let name = planned.fault.word();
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

/// Returns the commands for a report.
pub(crate) fn commands(directory: &Path) -> Commands {
    let path = directory.display().to_string();
    let is_plain = path.chars().all(|it| it.is_alphanumeric() || "/._-".contains(it));
    let path = if is_plain { path } else { format!("'{}'", path.replace('\'', r"'\''")) };
    let command = |verb| format!("cargo mettle {verb} {path}");
    Commands {
        again: command("replay"),
        shrink: command("shrink"),
        why: command("why"),
        replay: command("replay"),
    }
}

pub(crate) fn write_program(directory: &Path, program: &Program) -> std::io::Result<()> {
    std::fs::create_dir_all(directory)?;
    std::fs::write(directory.join(program::FILE), serde_json::to_string_pretty(program)? + "\n")
}

struct Report<'a> {
    directory: &'a Path,
    program: &'a Program,
    plan: &'a Plan,
    verdict: &'a Verdict,
}

impl Report<'_> {
    fn write(
        &self,
        Ended { mut state, log, .. }: Ended,
        rows: Vec<Row>,
        lines: &[Line],
    ) -> std::io::Result<()> {
        let Report { directory, program, plan, verdict } = *self;
        write_program(directory, program)?;
        let write = |name: &str, text: &str| std::fs::write(directory.join(name), text);
        let listing = |lines: &mut dyn Iterator<Item = String>| {
            lines.map(|it| printable(&it).into_owned() + "\n").collect::<String>()
        };
        state.timeline.log = log_text(&log);
        if let Some(backtrace) = &state.backtrace {
            let _ = write!(
                state.timeline.log,
                "{}",
                log_line(state.timeline.end_ns, "-", "ERROR", "the stack of the panic:")
            );
            state.timeline.log += &listing(&mut backtrace.to_string().lines().map(str::to_owned));
        }
        write("plan.json", &plan.print())?;
        write("verdict.json", &verdict.print())?;
        write("log.txt", &state.timeline.log)?;
        write("trace.txt", &listing(&mut lines.iter().map(Line::to_string)))?;
        write("history.txt", &listing(&mut rows.iter().map(line)))?;
        write(
            "index.html",
            &mettle_reports::html::page_of_rows(
                plan,
                rows,
                verdict,
                &state.timeline,
                &commands(directory),
            ),
        )
    }
}

fn log_line(at_ns: u64, place: &str, level: &str, text: &str) -> String {
    format!(
        "{}{level:<5} output {}\n",
        Columns { at_ns, place, topic: Topic::Log },
        printable(text)
    )
}

/// Joins each host's writes into lines, in the format that the page reads.
fn log_text(log: &[LogLine]) -> String {
    let (mut text, mut partial) = (String::new(), BTreeMap::<_, String>::new());
    for LogLine { at_ns, host, text: written } in log {
        let pending = partial.entry(*host).or_default();
        pending.push_str(written);
        let complete: String =
            pending.drain(..pending.rfind('\n').map_or(0, |at| at + 1)).collect();
        for line in complete.lines() {
            let level = ["ERROR", "WARN"].into_iter().find(|level| line.contains(level));
            text += &log_line(*at_ns, &host.to_string(), level.unwrap_or("INFO"), line);
        }
    }
    text
}
