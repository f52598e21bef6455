//! Makes the runs of one seed for the driver: its plan and the continuations that follow it, or its crash points.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use mettle_reports::verdict::Status;
use mettle_scenarios::Plan;
use mettle_sweep::child::Cost;
use mettle_sweep::driver::{Identity, Shrunk, Subject};
use mettle_sweep::flags::SweepFlags;
use mettle_sweep::reach::Tracker;
use mettle_sweep::{
    Cause, Continuation, CrashPoints, FileHashes, Outcome, RunReach, RunRecord, digest, interrupt,
    known,
};

use super::feedback::Lead;
use super::guide::Guide;
use super::runner::Runner;
use super::{Failure, Problem, cause};
use crate::executables::has_hash;
use crate::job::{Job, Judged};

/// The most continuations after one seed. The sweep looks at its limits only between seeds.
const CONTINUATIONS_MAX: u32 = 4;

pub(super) struct SeedRuns<'a> {
    pub(super) runner: &'a Runner,
    repro: &'a str,
    flags: &'a SweepFlags,
    /// Is present if the sweep has coverage.
    pub(super) guide: Option<Guide>,
    /// What is known of each failed run, by its report directory.
    failed: Mutex<BTreeMap<String, Stage>>,
}

enum Stage {
    Ran(Box<Plan>),
    Reported(Box<(Plan, Judged)>),
    Shrunk(Result<Box<Failure>, String>),
}

impl<'a> SeedRuns<'a> {
    pub(super) fn new(runner: &'a Runner, repro: &'a str, flags: &'a SweepFlags) -> SeedRuns<'a> {
        SeedRuns { runner, repro, flags, guide: None, failed: Mutex::default() }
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
                Some(failure.map_err(Problem::into_reason))
            }
            Stage::Shrunk(result) => Some(result.map(|failure| *failure)),
        }
    }

    /// `variant` names a crash point or a continuation.
    fn report_of(&self, seed: u64, variant: Option<&str>) -> String {
        let mut name = self.runner.report_name(seed);
        name.extend(variant.map(|variant| format!("-{variant}")));
        self.runner.directory.join(name).display().to_string()
    }

    fn record(&self, seed: u64, judged: Outcome) -> RunRecord {
        RunRecord::new(&self.runner.name, seed, judged, format!("{} {seed}", self.repro))
    }

    fn one(
        &self,
        mut job: Job,
        variant: Option<&str>,
        origin: Option<&Lead>,
        is_repeated: bool,
    ) -> RunRecord {
        let (runner, seed) = (self.runner, job.plan.seed);
        let report = self.report_of(seed, variant);
        job.coverage = self.guide.as_ref().and_then(Guide::request);
        job.output.error_report = Some(report.clone().into());
        job.output.has_executables = self.flags.checkpoint.is_some();
        let (mut cost, mut files) = (Cost::default(), FileHashes::new());
        let mut reach = Vec::new();
        let mut run = |job: &Job| {
            let mut judged = runner.run_and_add(job, &mut cost)?;
            files = self.files(&judged);
            reach.extend(
                self.guide
                    .as_ref()
                    .and_then(|it| it.observe(runner, &job.plan, &mut judged, origin)),
            );
            Ok(runner.require_start(&job.plan, judged)?.verdict)
        };
        let verdict = run(&job).and_then(|verdict| {
            // The second run also shows that neither a snapshot nor coverage has changed anything.
            let differs = verdict.verdict == Status::Pass
                && is_repeated
                && run(&Job { shares_start: false, coverage: None, ..job.clone() })?.trace_hash
                    != verdict.trace_hash;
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
            Err(problem) => self.record(seed, Outcome::Error(problem.into_reason())),
        };
        record.cpu_seconds = cost.cpu_seconds;
        record.peak_mb = cost.peak_mb;
        RunRecord { files, reach, ..record }
    }

    /// Makes the runs that feedback asks for after a seed. A failure ends them, because it may end the sweep.
    fn continuations(&self, guide: &Guide, after_seed: u64, is_repeated: bool) -> Vec<RunRecord> {
        let mut records = Vec::new();
        for number in (1..=CONTINUATIONS_MAX).take_while(|_| !interrupt::is_set()) {
            let place = Continuation { after_seed, number };
            let Some((job, lead)) = guide.next(self.runner, place) else { break };
            let (plan, name) = (job.plan.clone(), place.to_string());
            let mut record = self.one(job, Some(&name), Some(&lead), is_repeated);
            record.continuation = Some(place);
            let has_failed = record.finding().is_some();
            if matches!(record.judged, Outcome::Error(_)) && interrupt::is_set() {
                break;
            }
            // A known failure is shown with its command too.
            if has_failed
                || matches!(&record.judged, Outcome::Verdict(it) if known::counted(it).next().is_some())
            {
                let path = self.report_of(plan.seed, Some(&name)) + ".json";
                record.repro = guide.save(self.runner, &plan, path.as_ref());
            }
            records.push(record);
            if has_failed {
                break;
            }
        }
        records
    }

    fn files(&self, judged: &Judged) -> FileHashes {
        judged.executables.iter().flat_map(|used| used.of_programs(self.runner.project())).collect()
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
        if self.flags.crash_points.is_none() {
            let job = Job { shares_start: plan.boot.is_some(), ..self.runner.job(plan) };
            let mut record = self.one(job, None, None, is_repeated);
            if let Some(guide) = self.guide.as_ref().filter(|_| record.finding().is_none()) {
                record.others = self.continuations(guide, seed, is_repeated);
            }
            return record;
        }
        let run = |plan, name: &str| {
            self.one(
                Job { shares_start: true, ..self.runner.job(plan) },
                Some(name),
                None,
                is_repeated,
            )
        };
        let searched = CrashPoints { flags: self.flags, run: &run }.search(&plan);
        searched.unwrap_or_else(|error| self.record(seed, Outcome::Error(error)))
    }

    fn tracker(&self) -> Option<&Tracker> {
        Some(&self.guide.as_ref()?.tracker)
    }

    fn run_without_faults(&self, _: usize, seed: u64) -> Option<RunReach> {
        self.guide.as_ref()?.control(self.runner, seed)
    }

    fn write_report(&self, run: &mut RunRecord) {
        let variant = run.crash_point.clone().or(run.continuation.map(|it| it.to_string()));
        let report = self.report_of(run.seed, variant.as_deref());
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
            Ok(plain)
                if !run.reach.is_empty()
                    && self.guide.as_ref().is_some_and(|it| {
                        it.withdraws(self.runner, &plan, &plain.verdict.trace_hash)
                    }) =>
            {
                mettle_output::report::remove(report.as_ref());
                let again = self.one(self.runner.job(*plan), variant.as_deref(), None, false);
                (run.judged, run.cause, run.faults, run.reach) =
                    (again.judged, again.cause, again.faults, Vec::new());
                return self.write_report(run);
            }
            Ok(_) => self.runner.divergence(&plan, first, report.as_ref()),
            Err(problem) => problem,
        };
        run.judged = Outcome::Error(problem.into_reason());
        run.cause = None;
    }

    fn shrink(&self, report: &Path) -> Result<Shrunk, String> {
        let name = report.display().to_string();
        let stage = self.failed().remove(&name);
        let run =
            if let Some(Stage::Reported(run)) = stage { Ok(*run) } else { self.reload(report) };
        let failure = run
            .and_then(|(plan, judged)| {
                self.runner.shrink(plan, judged, None, report, self.flags.shrink_time())
            })
            .map(Box::new)
            .map_err(Problem::into_reason);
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
            Err(problem) => Some(problem.into_reason()),
        }
    }

    fn identity(&self) -> Result<Identity, String> {
        let Runner { test, program, name, .. } = self.runner;
        let build = std::fs::read(&program.path)
            .map_err(|error| format!("{}: {error}", program.path.display()))?;
        let rules = &test.system.rules;
        let options = (&rules.settings, &rules.known, rules.file_system, self.flags.crash_points);
        let inputs = serde_json::to_vec(&(&test.sources, self.runner.plan(0)?, options));
        let inputs = digest(&inputs.map_err(|error| error.to_string())?);
        Ok(Identity {
            build: digest(&build),
            inputs: [(name.clone(), inputs)].into(),
            plants: Vec::new(),
        })
    }
}
