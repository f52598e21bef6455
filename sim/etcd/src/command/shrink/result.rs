//! Writes the output directory of a shrink and prints its summary.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use mettle_checker::build::Build;
use mettle_checker::display;
use mettle_checker::history::{self, Limits, Record};
use mettle_reports::html::PageAddition;
use mettle_reports::verdict::{Bucket, Finding, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::time::{MILLISECOND, written};
use mettle_sweep::{Circumstances, PlanSize};
use serde::Serialize;

use super::super::report_dir::{absolute, add_to_page, folder_of, page_at, relative_path};
use super::super::repro;
use super::plan_size::{late_steps, size_of_plan};
use super::runs::Runs;
use super::{report_plans, scenario_file, test_text};
use crate::console::{self, Console};
use crate::error::HarnessError;
use crate::parent::{self, FaultActivation, Judged, Program, RunJob};
use mettle_plans::shrink::finding;
use mettle_plans::shrink::{Smallest, Stop};

/// If the shrink is incomplete, its operations are listed only if there are at most this many.
const LISTED_MAX: usize = 40;

/// The final state of a search.
pub(super) struct Ending<'a> {
    pub(super) folder: &'a Path,
    pub(super) bucket: &'a Bucket,
    pub(super) begin: &'a Smallest,
    pub(super) smallest: Smallest,
    pub(super) stopped: Option<Stop>,
}

/// The output of `--json`.
#[derive(Serialize)]
struct Object<'a> {
    sim: &'static str,
    scenario: &'a str,
    seed: u64,
    checker: &'a str,
    reason: &'a str,
    /// Whether the search finished. If so, every remaining fault and operation is needed.
    complete: bool,
    before: PlanSize,
    left: PlanSize,
    candidates: u64,
    runs: u64,
    wall_seconds: f64,
    report: String,
    repro: String,
    /// The command that runs the generated scenario, if that reproduces the failure.
    scenario_repro: Option<String>,
    build: Build,
}

/// The result of a shrink, for commands that shrink as one of their steps.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Shrunk {
    /// Whether the search finished.
    pub(in crate::command) complete: bool,
    pub(crate) left: PlanSize,
    /// The output directory, which holds the smallest plan and its report.
    pub(in crate::command) report: String,
    pub(in crate::command) repro: String,
    #[serde(flatten)]
    pub(in crate::command) needs: Circumstances,
    /// The check whose failure was preserved.
    #[serde(skip)]
    pub(super) checker: String,
    /// The size of the original plan.
    #[serde(skip)]
    pub(super) before: PlanSize,
    /// Ids of the remaining faults.
    #[serde(skip)]
    pub(super) faults: Vec<u32>,
    /// Short summary: the sizes before and after, a timeline of the shrunk run, and the path of its HTML page.
    #[serde(skip)]
    pub(in crate::command) story: String,
    /// Full summary, including follow-up commands.
    #[serde(skip)]
    pub(crate) page: String,
    /// The exit code for the preserved failure.
    #[serde(skip)]
    pub(super) exit_code: u8,
}

/// The data that is embedded in the HTML page of the original run.
#[derive(Serialize)]
struct PageData<'a> {
    checker: &'a str,
    complete: bool,
    before: String,
    left: String,
    faults: &'a [u32],
    page: PathBuf,
}

impl Shrunk {
    /// Adds this result to the HTML page of the original run.
    pub(super) fn add_to_page(&self, report: &Path) -> Result<(), HarnessError> {
        let folder = relative_path(folder_of(report), Path::new(&self.report))?;
        let data = PageData {
            checker: &self.checker,
            complete: self.complete,
            before: self.before.to_string(),
            left: self.left.to_string(),
            faults: &self.faults,
            page: folder.join("index.html"),
        };
        add_to_page(report, PageAddition::Shrunk, &data)
    }
}

impl Ending<'_> {
    /// Writes the output for the first plan of `fallbacks` that fails as a full run, and prints the summary.
    pub(super) fn write(
        mut self,
        fallbacks: Vec<Smallest>,
        runs: &mut Runs,
        console: Console,
    ) -> Result<Shrunk, HarnessError> {
        let folder = self.folder;
        let program = runs.program();
        let Judged { verdict, strikes, .. } = self.report(fallbacks, runs)?;
        let found = finding(&verdict.findings, self.bucket).expect("`report` checked for it");
        let scenario = match self.stopped {
            None => scenario_file::write(folder, &self.smallest.plan, self.bucket, runs)?,
            Some(_) => Err("not written: the shrink is incomplete".to_owned()),
        };
        let test = match program.test {
            None => Some(self.write_test(program)?),
            Some(_) => None,
        };
        runs.end();
        let repro = self.again(program);
        let mut page = head(&verdict, found);
        let mut story = self.story(&strikes, found.at_ns, console::width());
        page += &story;
        let started = super::super::sweep::count(runs.started, "run");
        let took = format!("{:.0} s, {started}", runs.clock.elapsed().as_secs_f64());
        row(&mut page, "took", &took);
        row(&mut page, "reproduce", &verdict.with_build(&repro));
        row(&mut page, "scenario", scenario.as_ref().unwrap_or_else(|why| why));
        if let Some(test) = test {
            row(&mut page, "test", &test.display().to_string());
            row(&mut page, "why", &repro::about(&repro::why(folder), &found.checker));
        }
        row(&mut page, "report", &page_at(folder, &found.checker));
        row(&mut story, "report", &page_at(folder, &found.checker));
        warn_of_candidates(&mut page, runs);
        if let Some(stop) = self.stopped {
            let _ = write!(page, "\n  {stop}; rerun the command to resume");
        }
        console.text(page.trim_end());
        let shrunk = Shrunk {
            complete: self.stopped.is_none(),
            left: size_of_plan(&self.smallest),
            report: folder.display().to_string(),
            repro: repro.clone(),
            needs: Circumstances::of(folder, &verdict, found),
            checker: found.checker.clone(),
            before: size_of_plan(self.begin),
            faults: mettle_plans::shrink::fault_ids(&self.smallest.plan),
            story,
            page,
            exit_code: found.verdict.exit_code(),
        };
        console.object(&Object {
            sim: "on",
            scenario: &verdict.scenario,
            seed: verdict.seed,
            checker: &found.checker,
            reason: &found.reason,
            complete: self.stopped.is_none(),
            before: size_of_plan(self.begin),
            left: size_of_plan(&self.smallest),
            candidates: runs.tried,
            runs: runs.started,
            wall_seconds: runs.clock.elapsed().as_secs_f64(),
            report: folder.display().to_string(),
            repro,
            scenario_repro: scenario.ok(),
            build: Build::current(),
        })?;
        Ok(shrunk)
    }

    /// Returns the command that reproduces the shrunk run.
    fn again(&self, program: Program) -> String {
        let plan = self.folder.join("plan.json");
        match program.test {
            None => repro::with_server(repro::kept(&plan), program),
            Some(test) => repro::test(test, &plan),
        }
    }

    /// Writes a Rust test that runs the smallest plan, and returns its path.
    fn write_test(&self, program: Program) -> Result<PathBuf, HarnessError> {
        let path = self.folder.join("test.rs");
        let text = test_text::test(&self.smallest.plan, self.bucket, program);
        match std::fs::write(&path, text) {
            Ok(()) => Ok(path),
            Err(cause) => Err(HarnessError::ReportUnwritten { path, cause }),
        }
    }

    /// Runs the fallback plans with a report until one reproduces the failure. All but the last have a timeout.
    fn report(&mut self, fallbacks: Vec<Smallest>, runs: &Runs) -> Result<Judged, HarnessError> {
        let program = runs.program();
        let plans = report_plans::plans(fallbacks, self.begin.plan.converge_ns, self.bucket);
        let mut plans = plans.into_iter().peekable();
        while let Some(tried) = plans.next() {
            let mut job = RunJob::by(program, tried.plan.clone());
            job.report = Some(absolute(self.folder)?);
            let mut commands = repro::commands(self.folder, &self.again(program));
            if self.stopped.is_none() {
                // The search finished, so the report need not suggest `shrink`.
                commands.shrink.clear();
            }
            if program.test.is_some() {
                commands = repro::only(&commands.again);
            }
            job.commands = Some(commands);
            if plans.peek().is_some() {
                job.seconds = runs.clock.for_report().map(|time| time.as_secs() + 1);
            }
            let judged = match parent::run_judged(&job).0 {
                Err(_) if job.seconds.is_some() => continue,
                judged => judged?.reported()?,
            };
            if finding(&judged.verdict.findings, self.bucket).is_some() {
                self.smallest = tried;
                return Ok(judged);
            }
        }
        Err(HarnessError::NotTheSame {
            told: "the shrunk plan no longer fails when it is rerun for the report".to_owned(),
        })
    }

    /// Formats the sizes before and after, and a timeline of the remaining faults and operations.
    fn story(&self, strikes: &[FaultActivation], failure_ns: Option<u64>, width: usize) -> String {
        let plan = &self.smallest.plan;
        let mut text = String::new();
        row(&mut text, "before", &size_of_plan(self.begin).to_string());
        row(&mut text, "after", &size_of_plan(&self.smallest).to_string());
        let mut lines = faults(plan, strikes);
        let steps = late_steps(strikes, failure_ns);
        lines.extend(steps.map(|(noun, it)| (it.start_ns, format!("{noun} {}", it.target))));
        let operations = operations(self.folder, plan);
        // After a complete search every remaining operation is needed, so list them all.
        if operations.len() <= LISTED_MAX || self.stopped.is_none() {
            lines.extend(operations);
        }
        lines.sort();
        for (at_ns, line) in lines {
            let line = format!("    {:>9.3} s  {line}", at_ns as f64 / 1e9);
            let _ = writeln!(text, "{}", display::fitted(&line, width));
        }
        text
    }
}

fn head(verdict: &Verdict, found: &Finding) -> String {
    let mut head = format!("SHRUNK  {}  seed {}", verdict.scenario, verdict.seed);
    if !verdict.plants.is_empty() {
        let _ = write!(head, "  planted {}", verdict.plants.join(" "));
    }
    let at = found.at_ns.map_or_else(String::new, |at| format!(" at {}", display::time(at)));
    let _ = write!(head, "\n\n  {}{at}\n", mettle_scenarios::checks::id(&found.checker));
    for line in found.reason.lines().flat_map(|line| display::folded(line, console::width() - 2)) {
        let _ = writeln!(head, "  {line}");
    }
    head.push('\n');
    head
}

fn warn_of_candidates(page: &mut String, runs: &Runs) {
    if runs.undecided > 0 {
        let some = super::super::sweep::count(runs.undecided, "candidate");
        let text = format!("{some} could not be checked, so a smaller run may fail too");
        row(page, "warning", &text);
    }
    if let Some(error) = &runs.failed {
        row(page, "warning", &format!("a candidate ended without a verdict: {error}"));
    }
}

fn row(page: &mut String, name: &str, value: &str) {
    let _ = writeln!(page, "  {name:<11}{value}");
}

/// Returns the start time (ns) and a description of each fault and directed test.
fn faults(plan: &Plan, strikes: &[FaultActivation]) -> Vec<(u64, String)> {
    let line = |fault: &mettle_scenarios::plan::PlannedFault| {
        let strike = strikes.iter().find(|strike| strike.id == fault.id);
        let target = strike.map_or_else(
            || fault.target.to_string(),
            |it| it.sides.as_ref().unwrap_or(&it.target).clone(),
        );
        let lasts = match fault.duration_ns {
            0 => String::new(),
            ns => format!(" for {}", written(ns.next_multiple_of(MILLISECOND))),
        };
        let at_ns = strike.map_or(fault.at_ns, |strike| strike.start_ns);
        (at_ns, format!("{} of {target}{lasts}", fault.fault.word()))
    };
    let test = |test: mettle_scenarios::directed::DirectedTest| {
        let began = strikes.iter().find(|strike| strike.id == test.id());
        (began.map_or(plan.duration_ns, |it| it.start_ns), format!("directed test {}", test.name()))
    };
    plan.faults
        .iter()
        .filter(|it| it.fault.word() != mettle_scenarios::kinds::shipped::EPILOGUE.name)
        .map(line)
        .chain(crate::planner::directed_tests(plan).into_iter().map(test))
        .collect()
}

/// Returns the call time (ns) and a description of each client operation in the report's history.
fn operations(folder: &Path, plan: &Plan) -> Vec<(u64, String)> {
    let history = history::read_file(&folder.join("history.ndjson"), Limits::default());
    let records = history.map(|history| history.records).unwrap_or_default();
    let is_traffic = |record: &Record| {
        let op = record.request.op();
        record.call_ns < plan.duration_ns && op.is_operation()
    };
    let line = |record: Record| {
        let (asked, answer) = (display::describe(&record), display::answer(&record));
        let place = match record.member {
            0 => "through the proxy or a cache".to_owned(),
            member => format!("at m{member}"),
        };
        (record.call_ns, format!("{asked} {place}: {answer}"))
    };
    // Policy changes, logins and waits for a lock are not in the history.
    let steps = plan.tape.iter().flat_map(|tape| &tape.steps).filter(|step| step.is_access());
    let steps = steps.map(|step| (step.at_ns, format!("{} at m{}", step.request, step.member)));
    records.into_iter().filter(is_traffic).map(line).chain(steps).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner;
    use mettle_plans::shrink::Found;

    #[test]
    fn the_timeline_fits_the_screen() {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n[[fault]]\nkind = 'kill'\nat = '2s'\n\
                    for = '3s'\ntarget = 'm2'\n";
        let scenario = mettle_scenarios::parse("x", "x", text, &[]).unwrap();
        let plan = planner::plan(&scenario, 7, &[]);
        let smallest = Smallest { plan, found: Found::default() };
        let bucket = Bucket { checker: "x".to_owned(), clause: String::new() };
        let ending = Ending {
            folder: Path::new("nowhere"),
            bucket: &bucket,
            begin: &smallest,
            smallest: smallest.clone(),
            stopped: None,
        };
        let last = |width| ending.story(&[], None, width).lines().last().unwrap().to_owned();
        assert_eq!(last(100), "        2.000 s  kill of m2 for 3s");
        assert_eq!(last(30), "        2.000 s  kill of m2 f…");
    }
}
