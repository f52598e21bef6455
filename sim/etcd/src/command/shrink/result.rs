//! Writes the output directory of a shrink and prints its summary.

use std::path::{Path, PathBuf};

use mettle_checker::build::Build;
use mettle_page::verdict::VerdictView;
use mettle_plans::shrink::{Smallest, Stop, fault_ids, finding};
use mettle_reports::html::PageAddition;
use mettle_reports::verdict::{Bucket, TimelineEvent};
use mettle_scenarios::{Plan, invocation};
use mettle_sweep::command::verify::AFTER_SHRINK;
use mettle_sweep::{Circumstances, PlanSize, count, driver};
use serde::Serialize;

use super::super::report_dir::{absolute, add_to_page, folder_of, relative_path};
use super::super::{repro, verify};
use super::plan_size::size_of_plan;
use super::runs::{Bounds, Runs};
use super::{report_plans, scenario_file, test_text};
use crate::error::HarnessError;
use crate::parent::{self, Judged, Program, RunJob};

/// The final state of a search.
pub(super) struct Ending<'a> {
    /// The report or the plan that was shrunk.
    pub(super) original: &'a Path,
    pub(super) folder: &'a Path,
    pub(super) bucket: &'a Bucket,
    pub(super) begin: &'a Smallest,
    pub(super) smallest: Smallest,
    pub(super) stopped: Option<Stop>,
}

/// The result of a shrink.
#[derive(Clone, Debug)]
pub(crate) struct Shrunk {
    /// The smallest run, as a sweep records it.
    pub(crate) smallest: driver::Shrunk,
    /// Its verdict, as a reader sees it.
    pub(crate) view: VerdictView,
    /// The further fields of `--json`.
    pub(super) fields: serde_json::Value,
    /// The check whose failure was preserved.
    checker: String,
    /// The size of the original plan.
    before: PlanSize,
    plan: Plan,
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
    /// Records how many seeds of the smallest plan fail, for `verify`.
    pub(super) fn measure(
        &self,
        Bounds { jobs, time, program, .. }: Bounds,
    ) -> Result<(), HarnessError> {
        let (path, limit) = (
            Path::new(&self.smallest.report),
            time.map_or(AFTER_SHRINK, |time| AFTER_SHRINK.min(time / 6)),
        );
        let rate = verify::reseeded(&self.plan, jobs, program, |runs| {
            runs.measure(&self.checker, limit, path)
        });
        rate.map(drop)
            .map_err(|cause| HarnessError::ReportUnwritten { path: path.to_owned(), cause })
    }

    /// Adds this result to the HTML page of the original run.
    pub(super) fn add_to_page(&self, report: &Path) -> Result<(), HarnessError> {
        let folder = relative_path(folder_of(report), Path::new(&self.smallest.report))?;
        let data = PageData {
            checker: &self.checker,
            complete: self.smallest.complete,
            before: self.before.to_string(),
            left: self.smallest.left.to_string(),
            faults: &fault_ids(&self.plan),
            page: folder.join("index.html"),
        };
        add_to_page(report, PageAddition::Shrunk, &data)
    }
}

impl Ending<'_> {
    /// Writes the output for the first plan of `fallbacks` that fails as a full run.
    pub(super) fn write(
        mut self,
        fallbacks: Vec<Smallest>,
        runs: &mut Runs,
    ) -> Result<Shrunk, HarnessError> {
        let folder = self.folder;
        let program = runs.program();
        let Judged { verdict, .. } = self.report(fallbacks, runs)?;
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
        let (before, left, plan) =
            (size_of_plan(self.begin), size_of_plan(&self.smallest), self.smallest.plan.clone());
        let smallest = driver::Shrunk {
            complete: self.stopped.is_none(),
            sizes: driver::Shrunk::sizes(&left.to_string(), &before.to_string()),
            left,
            report: folder.display().to_string(),
            repro: self.again(program),
            needs: Circumstances::of(folder, &verdict, found),
        };
        let view = smallest.view(Some(&found.checker), self.original, invocation::command());
        let mut view =
            view.map_err(|cause| HarnessError::NoReport { path: folder.to_owned(), cause })?;
        // Policy changes, logins and waits for a lock are not in the history.
        let steps = plan
            .tape
            .iter()
            .flat_map(|tape| &tape.steps)
            .filter(|step| step.is_access() && smallest.complete);
        view.story.extend(steps.map(|step| {
            TimelineEvent::new(step.at_ns, format!("{} at m{}", step.request, step.member))
        }));
        view.story.sort_by_key(|event| event.at_ns);
        let undecided = || {
            format!(
                "{} could not be checked, so a smaller run may fail too",
                count(runs.undecided, "candidate")
            )
        };
        let rows = [
            ("stopped", self.stopped.map(|stop| stop.to_string())),
            ("warning", (runs.undecided > 0).then(undecided)),
            (
                "warning",
                runs.failed
                    .as_ref()
                    .map(|error| format!("a candidate ended without a verdict: {error}")),
            ),
            ("scenario", smallest.complete.then(|| scenario.clone().unwrap_or_else(|why| why))),
            ("test", test.map(|test| test.display().to_string())),
        ];
        view.rows.splice(1..1, rows.into_iter().filter_map(|(label, text)| Some((label, text?))));
        if program.test.is_some() {
            // Only the test has the system, so no other command can run the plan.
            view.rows.retain(|(label, _)| !["reproduce", "resume"].contains(label));
            view.next = Some(smallest.repro.clone());
        }
        let fields = serde_json::json!({
            "sim": "on", "scenario": verdict.scenario, "seed": verdict.seed, "checker": found.checker, "reason": found.reason,
            "complete": smallest.complete, "before": before, "left": smallest.left, "candidates": runs.tried, "runs": runs.started,
            "wall_seconds": runs.clock.elapsed().as_secs_f64(), "report": smallest.report, "repro": smallest.repro,
            "scenario_repro": scenario.ok(), "build": Build::current(),
        });
        Ok(Shrunk { smallest, view, fields, checker: found.checker.clone(), before, plan })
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
}
