//! Makes the runs of one seed for the driver: its plan, or its crash points.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use mettle_plans::crashes::{Point, counting_points, first_points, second_points, spread};
use mettle_reports::verdict::Status;
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{OPERATIONS_COUNTER, RECOVERY_COUNTER};
use mettle_sweep::child::Cost;
use mettle_sweep::driver::{Identity, Shrunk, Subject};
use mettle_sweep::{Cause, FileHashes, Outcome, RunRecord, digest, pool};

use super::runner::Runner;
use super::{Failure, Problem, cause};
use crate::executables::has_hash;
use crate::job::Judged;
use crate::planner;

pub(super) struct SeedRuns<'a> {
    pub(super) runner: &'a Runner,
    repro: &'a str,
    shrink_for: Duration,
    stops_at_failure: bool,
    /// Whether a checkpoint needs the files that each run reads.
    pub(super) hashes_files: bool,
    /// What is known of each failed run, by its report directory.
    failed: Mutex<BTreeMap<String, Stage>>,
}

enum Stage {
    Ran(Box<Plan>),
    Reported(Box<(Plan, Judged)>),
    Shrunk(Result<Box<Failure>, String>),
}

fn reason(problem: Problem) -> String {
    match problem {
        Problem::Error(reason) => reason,
        Problem::Failed(failure) => failure.to_string(),
    }
}

impl<'a> SeedRuns<'a> {
    pub(super) fn new(
        runner: &'a Runner,
        repro: &'a str,
        shrink_for: Duration,
        stops_at_failure: bool,
    ) -> SeedRuns<'a> {
        SeedRuns {
            runner,
            repro,
            shrink_for,
            stops_at_failure,
            hashes_files: false,
            failed: Mutex::default(),
        }
    }

    fn failed(&self) -> MutexGuard<'_, BTreeMap<String, Stage>> {
        self.failed.lock().expect("the lock is not poisoned")
    }

    /// Returns the failure of a report that this process has written or shrunk.
    pub(super) fn take_failure(&self, report: &str) -> Option<Result<Failure, String>> {
        let stage = self.failed().remove(report)?;
        match stage {
            Stage::Ran(_) => None,
            Stage::Reported(run) => {
                let (plan, judged) = *run;
                let failure =
                    self.runner.shrink(plan, judged, None, report.as_ref(), Duration::ZERO);
                Some(failure.map_err(reason))
            }
            Stage::Shrunk(result) => Some(result.map(|failure| *failure)),
        }
    }

    fn report_of(&self, seed: u64, crash_point: Option<&str>) -> String {
        let mut name = self.runner.report_name(seed);
        name.extend(crash_point.map(|point| format!("-{point}")));
        self.runner.directory.join(name).display().to_string()
    }

    fn record(&self, seed: u64, judged: Outcome) -> RunRecord {
        RunRecord::new(&self.runner.name, seed, judged, format!("{} {seed}", self.repro))
    }

    fn one(&self, plan: Plan, crash_point: Option<String>, is_repeated: bool) -> RunRecord {
        let (runner, seed) = (self.runner, plan.seed);
        let report = self.report_of(seed, crash_point.as_deref());
        let mut job = runner.job(plan);
        job.output.error_report = Some(report.clone().into());
        job.output.has_executables = self.hashes_files;
        let (mut cost, mut files) = (Cost::default(), FileHashes::new());
        let mut run = || {
            let judged = runner.run_and_add(&job, &mut cost)?;
            files = self.files(&judged);
            Ok(runner.require_start(&job.plan, judged)?.verdict)
        };
        let verdict = run().and_then(|verdict| {
            let differs = verdict.verdict == Status::Pass
                && is_repeated
                && run()?.trace_hash != verdict.trace_hash;
            if differs {
                Err(runner.divergence(&job.plan, &verdict, report.as_ref()))
            } else {
                Ok(verdict)
            }
        });
        let mut record = match verdict {
            Ok(verdict) => {
                let cause = verdict.findings.first().map(|finding| Cause {
                    bucket: cause::signature(finding),
                    is_quoted: cause::quoted(finding).is_some(),
                });
                let faults = cause::fired_faults(&verdict);
                let repeated = is_repeated && cause.is_none();
                if cause.is_some() {
                    self.failed().insert(report, Stage::Ran(Box::new(job.plan)));
                }
                let judged = Outcome::Verdict(Box::new(verdict));
                RunRecord { cause, faults, repeated, ..self.record(seed, judged) }
            }
            Err(problem) => self.record(seed, Outcome::Error(reason(problem))),
        };
        record.cpu_seconds = cost.cpu_seconds;
        record.peak_mb = cost.peak_mb;
        RunRecord { crash_point, files, ..record }
    }

    fn files(&self, judged: &Judged) -> FileHashes {
        judged.executables.iter().flat_map(|used| used.of_programs(self.runner.project())).collect()
    }

    /// Counts the disk operations of each node, crashes it at a sample of them, and then again while it recovers.
    fn crash_points(&self, base: &Plan, is_repeated: bool) -> Vec<RunRecord> {
        if planner::has_crash_point(base) {
            let error = "the scenario has a `crash_point` of its own: remove it".to_owned();
            return vec![self.record(base.seed, Outcome::Error(error))];
        }
        let mut records: Vec<RunRecord> = Vec::new();
        let ends_seed = |run: &RunRecord| self.stops_at_failure && run.finding().is_some();
        let mut round = |points: Vec<Point>, counter: &str| {
            let work = |point: Point| {
                let Point { member, operation, again, .. } = &point;
                let name = format!("m{member}-{operation}-{again}-{}", point.policy());
                (self.one(point.plan(base), Some(name), is_repeated), point)
            };
            let mut counted = Vec::new();
            if records.last().is_some_and(ends_seed) {
                return counted;
            }
            let is_last = |(run, _): &(RunRecord, Point)| ends_seed(run);
            pool::in_order(points, self.runner.jobs, work, is_last, |(run, point)| {
                if let (Outcome::Verdict(verdict), None) = (&run.judged, run.finding()) {
                    let count = verdict.seen.get(&format!("fault {counter}"));
                    counted.push((point, count.copied().unwrap_or(0)));
                }
                let goes_on = !ends_seed(&run);
                records.push(run);
                goes_on
            });
            counted
        };
        let most = self.runner.test.search.crash_points;
        let sample = |all: Vec<Point>| spread(&all, all.len().min(most));
        let operations = round(counting_points(base), OPERATIONS_COUNTER);
        let recoveries = round(sample(first_points(&operations)), RECOVERY_COUNTER);
        round(sample(second_points(&recoveries)), RECOVERY_COUNTER);
        records
    }

    /// Runs the plan of a report that an earlier process has written.
    fn reload(&self, report: &Path) -> Result<(Plan, Judged), Problem> {
        let (plan, _) = self.runner.read_files(report)?;
        let judged = self.runner.run(&self.runner.job(plan.clone()))?;
        Ok((plan, judged))
    }
}

impl Subject for SeedRuns<'_> {
    fn run(&self, _: usize, seed: u64, is_repeated: bool) -> RunRecord {
        let plan = match self.runner.plan(seed) {
            Ok(plan) => plan,
            Err(error) => return self.record(seed, Outcome::Error(error)),
        };
        if self.runner.test.search.crash_points == 0 {
            return self.one(plan, None, is_repeated);
        }
        let mut records = self.crash_points(&plan, is_repeated).into_iter();
        let first = records.next().expect("a system has a node whose operations are counted");
        RunRecord { others: records.collect(), ..first }
    }

    fn write_report(&self, run: &mut RunRecord) {
        let report = self.report_of(run.seed, run.crash_point.as_deref());
        let stage = self.failed().remove(&report);
        let (Some(Stage::Ran(plan)), Outcome::Verdict(first)) = (stage, &run.judged) else {
            return;
        };
        let problem = match self.runner.report(Plan::clone(&plan), report.as_ref()) {
            Ok(judged) if judged.verdict.trace_hash == first.trace_hash => {
                self.failed().insert(report.clone(), Stage::Reported(Box::new((*plan, judged))));
                run.report = Some(report);
                return;
            }
            Ok(_) => self.runner.divergence(&plan, first, report.as_ref()),
            Err(problem) => problem,
        };
        run.judged = Outcome::Error(reason(problem));
        run.cause = None;
    }

    fn shrink(&self, report: &Path, _: &str, _: usize) -> Result<Shrunk, String> {
        let name = report.display().to_string();
        let stage = self.failed().remove(&name);
        let run =
            if let Some(Stage::Reported(run)) = stage { Ok(*run) } else { self.reload(report) };
        let failure = run
            .and_then(|(plan, judged)| {
                self.runner.shrink(plan, judged, None, report, self.shrink_for)
            })
            .map(Box::new)
            .map_err(reason);
        let shrunk = failure.as_ref().map(|failure| failure.shrunk.clone()).map_err(String::clone);
        self.failed().insert(name, Stage::Shrunk(failure));
        shrunk
    }

    fn check_reports(&self) -> std::io::Result<()> {
        let name = self.runner.report_name(0);
        mettle_output::report::check_seeds(&self.runner.directory, name.trim_end_matches('0'))
    }

    fn change(&self, files: &FileHashes, seed: Option<u64>) -> Option<String> {
        let runner = self.runner;
        if let Some((name, _)) =
            files.iter().find(|(name, hash)| !has_hash(&runner.project().join(name), hash))
        {
            return Some(format!("{name} has changed"));
        }
        // Only a run shows whether a new file takes the place of an old one, or is read besides.
        let seed = seed.filter(|_| !files.is_empty())?;
        let judged = runner.plan(seed).map_err(Problem::Error).and_then(|plan| {
            let mut job = runner.job(plan);
            job.output.has_executables = true;
            runner.run(&job)
        });
        match judged {
            Ok(judged) => {
                let new = self.files(&judged).into_keys().find(|name| !files.contains_key(name));
                new.map(|name| format!("it now reads {name}"))
            }
            Err(problem) => Some(reason(problem)),
        }
    }

    fn identity(&self) -> Result<Identity, String> {
        let Runner { test, program, name, .. } = self.runner;
        let build = std::fs::read(&program.path)
            .map_err(|error| format!("{}: {error}", program.path.display()))?;
        let rules = &test.system.rules;
        let options = (&rules.settings, &rules.known, rules.file_system, test.search.crash_points);
        let inputs = serde_json::to_vec(&(&test.sources, self.runner.plan(0)?, options));
        let inputs = digest(&inputs.map_err(|error| error.to_string())?);
        Ok(Identity {
            build: digest(&build),
            inputs: [(name.clone(), inputs)].into(),
            plants: Vec::new(),
        })
    }
}
