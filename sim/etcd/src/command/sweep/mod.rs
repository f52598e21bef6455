//! `sweep` and `merge`: the runs of etcd's API for the shared driver, [`mettle_sweep::driver`].

mod coverage;
mod hashes;
mod input;
mod portfolio;
mod review;
mod run_result;
mod written;

use std::path::{Path, PathBuf};

use mettle_reports::verdict::Status;
use mettle_scenarios::{Plan, invocation};
pub(super) use mettle_sweep::count;
use mettle_sweep::driver::{self, Driver, Finished, Identity, Input, Output, Shrunk, Subject};
use mettle_sweep::flags::{MergeFlags, OutputFlags, REPORTS, SweepFlags};
use mettle_sweep::reach::Tracker;
use mettle_sweep::{CrashPoints, Outcome, RunReach, RunRecord, interrupt};

use super::load::warn_of_retired;
use super::report_dir::{absolute, disambiguate, scenario_folder};
use super::{determinism, repro, shrink};
use crate::args::SweepArgs;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::{self, Program, RunEnd, RunJob};
pub(super) use hashes::{hash, hash_of, hash_of_build};
use input::SweepInput;
use review::{Gaps, Reviewer};

/// Runs all seeds of all scenarios, or one shard of these runs.
pub(crate) fn sweep(args: &SweepArgs, program: Program) -> Result<u8, HarnessError> {
    let flags = &args.flags;
    let console = Console::new(flags.output.json);
    warn_of_retired(args.plant.iter().map(|plant| plant.bug));
    let (inputs, weights): (Vec<_>, Vec<_>) = if args.scenarios.is_empty() {
        let portfolio = if args.portfolio.is_none() && program.executables.is_some() {
            Err("the built-in portfolio tests the built-in server\n  remedy: name a scenario, such as etcd/swarm".to_owned())
        } else {
            portfolio::load(args.portfolio.as_deref(), program)
        };
        match portfolio {
            Ok(parts) => parts.into_iter().map(|(input, weight)| (input, Some(weight))).unzip(),
            Err(error) => return show(Err(error), console),
        }
    } else {
        input::inputs(&args.scenarios, program)?.into_iter().map(|input| (input, None)).unzip()
    };
    let folder = |input: &SweepInput| scenario_folder(&input.name, &args.plant, program);
    let own = if let [only] = &inputs[..] { folder(only) } else { String::new() };
    let directory =
        flags.output.report_dir.clone().unwrap_or_else(|| Path::new(REPORTS).join(&own));
    let folders = inputs
        .iter()
        .map(|it| if own.is_empty() { directory.join(folder(it)) } else { directory.clone() })
        .collect();
    let listed = |(input, weight): (&SweepInput, _)| Input { name: input.name.clone(), weight };
    let driver = Driver {
        flags,
        inputs: inputs.iter().zip(weights).map(listed).collect(),
        first_seed: None,
        // Otherwise a slow run would keep the results of later ones out of the checkpoint.
        is_ordered: flags.failure_limit() == Some(1) && flags.checkpoint.is_none(),
        console,
        output: output(&flags.output, &directory),
    };
    let runs = Runs { args, inputs, folders, program, tracker: tracker(flags, program)? };
    interrupt::install();
    show(driver.run(&runs, &mut Reviewer::new(program)), console)
}

/// Only executables have breakpoints for their coverage.
fn tracker(flags: &SweepFlags, program: Program) -> Result<Option<Tracker>, HarnessError> {
    let tracker = match program.executables {
        Some(_) => Tracker::new(flags),
        None if flags.cover.is_empty() && flags.output.lcov.is_none() => Ok(None),
        None => Err("--cover and --lcov apply only to a server that --server names".to_owned()),
    };
    tracker.map_err(HarnessError::Usage)
}

/// Combines the checkpoint files of a sweep's shards.
pub(crate) fn merge(flags: &MergeFlags) -> Result<u8, HarnessError> {
    let mut reviewer = Reviewer::new(Program::SIMULATOR);
    let merged = driver::merge(
        &flags.files,
        &output(&flags.output, flags.output.report_dir.as_deref().unwrap_or(Path::new(REPORTS))),
        &mut reviewer,
    );
    show(merged, Console::new(flags.output.json))
}

fn output<'a>(flags: &'a OutputFlags, directory: &'a Path) -> Output<'a> {
    Output { flags, directory, tool: invocation::command(), command: repro::typed() }
}

/// Prints a result, and returns its exit code.
fn show(result: Result<Finished, String>, console: Console) -> Result<u8, HarnessError> {
    let finished = result.map_err(HarnessError::Usage)?;
    Ok(finished.print(console, &Gaps::of(&finished.summary)))
}

struct Runs<'a> {
    args: &'a SweepArgs,
    inputs: Vec<SweepInput>,
    /// The directory of each input's reports.
    folders: Vec<PathBuf>,
    program: Program,
    tracker: Option<Tracker>,
}

impl Runs<'_> {
    fn run_with_coverage(&self, mut job: RunJob) -> RunEnd {
        let request = self.tracker.iter().map(|it| serde_json::json!(it.request()).to_string());
        job.words.extend(request.flat_map(|request| ["--coverage".into(), request.into()]));
        parent::run(&job)
    }

    /// A failing run is repeated to write its report, and a sampled passing one in a different environment.
    fn one(
        &self,
        input: usize,
        plan: Plan,
        (name, again): (&str, String),
        is_repeated: bool,
    ) -> RunRecord {
        let report = disambiguate(self.folders[input].join(name), self.program);
        let mut job = RunJob::by(self.program, plan);
        job.forward.interrupt = true;
        let mut first = self.run_with_coverage(job.clone());
        let mut reach = Vec::from_iter(first.reach.take());
        reach.iter_mut().zip(&self.tracker).for_each(|(reach, tracker)| _ = tracker.sift(reach));
        let passed = first.verdict.as_ref().is_ok_and(|verdict| verdict.verdict == Status::Pass);
        let is_portfolio = self.args.scenarios.is_empty();
        let scenario = self.inputs[input].scenario().filter(|_| first.verdict.is_ok());
        let written = scenario.and_then(|it| written::of_run(it, &first.worked, is_portfolio));
        let ends = match (passed, is_repeated) {
            (true, false) => vec![first],
            (true, true) => repeated(&job, first),
            (false, _) => {
                job.report = absolute(&report).ok();
                job.commands = Some(repro::commands(&report, &again));
                let second = parent::run(&job);
                vec![first, second]
            }
        };
        RunRecord { written, reach, ..run_result::record(again, &job.plan, &report, ends) }
    }
}

impl Subject for Runs<'_> {
    fn run(&self, input: usize, seed: u64, is_repeated: bool) -> RunRecord {
        let (SweepArgs { flags, plant, .. }, source) = (self.args, &self.inputs[input]);
        let (plan, again) = source.plan(seed, plant, self.program);
        let name = format!("{}seed-{seed}", if source.scenario().is_some() { "" } else { "plan-" });
        let Some(option) = flags.crash_points_option() else {
            return self.one(input, plan, (&name, again), is_repeated);
        };
        let sweep = format!(
            "{} sweep {} --seeds {seed} {option}",
            invocation::command(),
            repro::quoted(&source.path)
        );
        let again = repro::planted(
            repro::with_faults(repro::with_server(sweep, self.program), self.program),
            plant,
        );
        let run = |plan, point: &str| {
            self.one(input, plan, (&format!("{name}-{point}"), again.clone()), is_repeated)
        };
        let searched = CrashPoints { flags, run: &run }.search(&plan);
        searched.unwrap_or_else(|error| {
            RunRecord::new(&source.name, seed, Outcome::Error(error), again.clone())
        })
    }

    fn tracker(&self) -> Option<&Tracker> {
        self.tracker.as_ref()
    }

    fn run_without_faults(&self, input: usize, seed: u64) -> Option<RunReach> {
        let (plan, _) = self.inputs[input].plan(seed, &[], self.program);
        let plan = Plan { faults: Vec::new(), directed_tests: Some(Vec::new()), ..plan };
        let mut job = RunJob::by(self.program, plan);
        job.forward.interrupt = true;
        self.run_with_coverage(job).reach
    }

    fn shrink(&self, report: &Path) -> Result<Shrunk, String> {
        let flags = &self.args.flags;
        let shrunk = shrink::quietly(
            report,
            None,
            None,
            flags.jobs.get(),
            flags.shrink_time(),
            self.program,
        );
        shrunk.map(|shrunk| shrunk.smallest).map_err(|error| error.to_string())
    }

    fn check_reports(&self) -> std::io::Result<()> {
        let check = |folder: &PathBuf| {
            ["seed-", "plan-seed-"]
                .into_iter()
                .try_for_each(|it| mettle_output::report::check_seeds(folder, it))
        };
        self.folders.iter().try_for_each(check)
    }

    fn identity(&self) -> Result<Identity, String> {
        let hashed = |input: &SweepInput| Ok((input.name.clone(), hash_of(&input.path)?));
        let identity = hash_of_build(self.program).and_then(|build| {
            let inputs = self.inputs.iter().map(hashed).collect::<Result<_, HarnessError>>()?;
            Ok(Identity { build, inputs, plants: self.args.plant.clone() })
        });
        identity.map_err(|error| error.to_string())
    }
}

/// Repeats a run in a different environment and returns both outcomes. If they differ, runs the plan twice more with
/// reports to find the first differing event.
fn repeated(job: &RunJob, first: RunEnd) -> Vec<RunEnd> {
    let mut second = parent::run(&determinism::odd(job.clone()));
    if let (Ok(one), Ok(other)) = (&first.verdict, &second.verdict)
        && one != other
    {
        let told = determinism::run(&job.plan, job.program)
            .map_or_else(|error| error.to_string(), |twice| twice.describe());
        second.verdict = Err(HarnessError::NotTheSame { told });
    }
    vec![first, second]
}

#[cfg(test)]
mod tests;
