//! `sweep` and `merge`: the runs of etcd's API for the shared driver, [`mettle_sweep::driver`].

mod coverage;
mod hashes;
mod input;
mod portfolio;
mod review;
mod run_result;
mod written;

use std::path::Path;

use indicatif::{ProgressBar, ProgressStyle};
use mettle_reports::verdict::Status;
use mettle_sweep::RunRecord;
pub(super) use mettle_sweep::count;
use mettle_sweep::driver::{
    self, Driver, Finished, Identity, Input, Output, Progress, Shrinking, Shrunk, Subject,
};
use mettle_sweep::flags::{MergeFlags, OutputFlags};
use serde::Serialize;

use super::load::warn_of_retired;
use super::report_dir::{REPORTS, absolute, disambiguate, report_folder};
use super::{determinism, repro, shrink};
use crate::args::SweepArgs;
use crate::console::{self, Console};
use crate::error::{EXIT_HARNESS, HarnessError};
use crate::parent::{self, Program, RunEnd, RunJob};
pub(super) use hashes::{hash, hash_of, hash_of_build};
use input::SweepInput;
use review::{Gaps, Reviewer};

/// The output of `--json`.
#[derive(Serialize)]
struct Object {
    #[serde(flatten)]
    finished: Finished,
    #[serde(flatten)]
    gaps: Gaps,
}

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
    let shrinks = flags.shrink_for.map_or(flags.shrink, |limit| !limit.is_zero());
    let listed = |(input, weight): (&SweepInput, _)| Input { name: input.name.clone(), weight };
    let driver = Driver {
        flags,
        inputs: inputs.iter().zip(weights).map(listed).collect(),
        first_seed: None,
        is_ordered: false,
        is_one_seed_at_a_time: false,
        shrinking: if shrinks { Shrinking::Meanwhile } else { Shrinking::Never },
        interrupt: parent::interrupt()?,
        output: output(&flags.output),
    };
    let progress = Bar { console, bar: bar() };
    let runs = Runs { args, inputs, program };
    show(driver.run(&runs, &mut Reviewer::new(program), &progress), console)
}

/// Combines the checkpoint files of a sweep's shards.
pub(crate) fn merge(flags: &MergeFlags) -> Result<u8, HarnessError> {
    let mut reviewer = Reviewer::new(Program::SIMULATOR);
    let merged = driver::merge(&flags.files, &output(&flags.output), &mut reviewer);
    show(merged, Console::new(flags.output.json))
}

fn output(flags: &OutputFlags) -> Output<'_> {
    Output {
        flags,
        directory: flags.report_dir.as_deref().unwrap_or(Path::new(REPORTS)),
        name: "cargo sim sweep",
        command: repro::typed(),
        shrink_command: repro::shrink,
    }
}

/// Prints a result, and returns its exit code.
fn show(result: Result<Finished, String>, console: Console) -> Result<u8, HarnessError> {
    let complain = |error: &String| console::warn(&format!("error: {error}"));
    let Ok(finished) = result.inspect_err(complain) else { return Ok(EXIT_HARNESS) };
    finished.lines().for_each(|line| console.text(line));
    finished.errors.iter().for_each(complain);
    let exit_code = finished.exit_code;
    if finished.errors.is_empty() {
        console.object(&Object { gaps: Gaps::of(&finished.summary), finished })?;
    }
    Ok(exit_code)
}

struct Runs<'a> {
    args: &'a SweepArgs,
    inputs: Vec<SweepInput>,
    program: Program,
}

impl Subject for Runs<'_> {
    /// A failing run is repeated to write its report, and a sampled passing one in a different environment.
    fn run(&self, input: usize, seed: u64, is_repeated: bool) -> RunRecord {
        let program = self.program;
        let (plan, again) = self.inputs[input].plan(seed, &self.args.plant, program);
        let parent = self.args.flags.output.report_dir.as_deref();
        let report = disambiguate(report_folder(parent, &plan, program), program);
        let mut job = RunJob::by(program, plan);
        let first = parent::run(&job);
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
        RunRecord { written, ..run_result::record(again, &job.plan, &report, ends) }
    }

    fn shrink(&self, report: &Path, checker: &str, jobs: usize) -> Result<Shrunk, String> {
        let time = self.args.flags.shrink_for.unwrap_or(shrink::TIME);
        let shrink::Shrunk { complete, left, report, repro, needs, .. } =
            shrink::quietly(report, checker, jobs, time, self.program)
                .map_err(|error| error.to_string())?;
        Ok(Shrunk { complete, left, report, repro, needs })
    }

    fn check_reports(&self) -> std::io::Result<()> {
        let parent = self.args.flags.output.report_dir.as_deref().unwrap_or(Path::new(REPORTS));
        let mut prefixes = self.inputs.iter().map(|input| input.name.replace('/', "-") + "-");
        prefixes.try_for_each(|prefix| mettle_output::report::check_seeds(parent, &prefix))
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

struct Bar {
    console: Console,
    bar: ProgressBar,
}

impl Progress for Bar {
    fn line(&self, text: &str) {
        self.bar.suspend(|| self.console.text(text));
    }

    fn status(&self, done: u64, all: u64, text: &str) {
        if all == 0 {
            return self.bar.finish_and_clear();
        }
        self.bar.set_length(all);
        self.bar.set_message(text.to_owned());
        self.bar.set_position(done);
    }
}

fn bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:30} {pos}/{len} {msg} ({eta} left)")
        .expect("the template is valid");
    ProgressBar::no_length().with_style(style)
}

#[cfg(test)]
mod tests;
