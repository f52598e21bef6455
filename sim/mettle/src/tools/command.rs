//! Carries out the commands of `mettle` and `cargo mettle`, within the test or for a system file.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use clap::Parser as _;
use mettle_reports::program;
use mettle_reports::summary::fields;
use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::file::read_text;
use mettle_sweep::child::Cost;
use mettle_sweep::command::plan;
use mettle_sweep::command::verify::Reseeded;
use mettle_sweep::console::Console;
use mettle_sweep::flags::{RunFlags, SaveFlags};
use mettle_sweep::interrupt;

use super::arguments::{CargoMettle, Command, Search, Target, parse};
use super::failure::{EXIT_ERROR, view, wanted};
use super::runner::{Plans, Runner};
use super::{Problem, Summary, Test, say, sweep_command};
use crate::report::{tool, write_program};
use crate::rules::Rules;
use crate::{FileSystem, planner, saved};

/// Returns how many simulations precede the one that a command is for. [`main`] reports any error.
pub(super) fn earlier_runs(arguments: Vec<OsString>) -> Option<u32> {
    let CargoMettle::OfTest(command) = CargoMettle::try_parse_from(arguments).ok()? else {
        return None;
    };
    Some(Rules::of_report(command.path()).ok()??.earlier_runs)
}

/// The main function of `cargo mettle`. Returns its exit code.
#[doc(hidden)]
pub fn cargo_mettle() -> u8 {
    // Cargo passes the subcommand's name as the first argument.
    let words: Vec<OsString> =
        std::env::args_os().skip(1).skip_while(|word| word == "mettle").collect();
    match parse(&words) {
        Ok(CargoMettle::Merge(flags)) => sweep_command::merge(&flags),
        Ok(CargoMettle::OfTest(command)) => finish(Err(delegate(command.path(), &words))),
        Err(code) => code,
    }
}

/// Lets the test program of a report carry out a command. Returns only if that fails.
pub(super) fn delegate(report: &Path, words: &[OsString]) -> Problem {
    let missing =
        || format!("{} is not the report of a test: it has no program.json", report.display());
    Problem::Error(program::delegate(tool(), words).unwrap_or_else(missing))
}

/// Carries out a command within the test. Returns its exit code.
pub(super) fn main(test: Test, words: &[OsString]) -> u8 {
    match parse(words) {
        Ok(CargoMettle::Merge(flags)) => sweep_command::merge(&flags),
        Ok(CargoMettle::OfTest(command)) => finish(carry_out(command, test, Runner::new)),
        Err(code) => code,
    }
}

/// Returns the exit code of a command, and prints its error.
pub(super) fn finish(result: Result<u8, Problem>) -> u8 {
    result.unwrap_or_else(|problem| {
        say(&format!("error: {}", problem.into_reason()));
        EXIT_ERROR
    })
}

/// Applies the command's options to the test, lets `prepare` make its runner, and carries the command out.
pub(super) fn carry_out(
    command: Command,
    mut test: Test,
    prepare: impl FnOnce(Test) -> Result<Runner, Problem>,
) -> Result<u8, Problem> {
    command.target().map_or(Ok(()), |target| test.adopt(target))?;
    let known = match &command {
        Command::Run { flags, .. } => flags.known.as_deref(),
        Command::Sweep { flags, .. } => flags.known.as_deref(),
        _ => None,
    };
    test.known = known.map(program::resolve).or(test.known);
    let mut runner = Runner { is_command: true, ..prepare(test)? };
    let text = match command {
        Command::Run { flags, .. } => return runner.run_once(&flags),
        Command::Sweep { target, flags } => return runner.sweep_command(&target, *flags),
        Command::Replay(flags) => return runner.replay(&flags),
        Command::Shrink(search) => return runner.shrink_command(&search),
        Command::Why(search) => return runner.why(&search),
        Command::Verify { target, search, json } => {
            runner.jobs = search.jobs.get();
            return runner.verify(&target, search.time_limit(), Console::new(json));
        }
        Command::Plan { flags, .. } => {
            plan::text(&runner.plan(flags.seed).map_err(Problem::Error)?, flags.json)
        }
        Command::Export(request) => runner.export(&request)?,
        Command::Save(flags) => runner.save(&flags)?,
        Command::Known(flags) => {
            let (_, verdict) = runner.read(&flags.report)?;
            let found = wanted(&verdict, flags.check.as_deref())?;
            mettle_sweep::known::draft(&flags.report, &verdict, found, flags.check.is_none())
        }
    };
    Console::new(false).text(text.trim_end());
    Ok(0)
}

impl Runner {
    /// Runs one seed, and writes its report even if it passes.
    fn run_once(&self, flags: &RunFlags) -> Result<u8, Problem> {
        self.warn();
        let own = if let Plans::Saved(plan) = &self.plans { plan.seed } else { 0 };
        let plan = self.plan(flags.seed.unwrap_or(own)).map_err(Problem::Error)?;
        let named = flags.report_dir.as_deref().map(program::resolve);
        let report =
            named.clone().unwrap_or_else(|| self.directory.join(self.report_name(plan.seed)));
        mettle_output::report::check(&report).map_err(Problem::error)?;
        // A directory must have a file of Mettle's to be hidden from the run, as it will be from the next.
        write_program(named.as_ref().unwrap_or(&self.directory), &self.program)
            .map_err(Problem::error)?;
        let mut cost = Cost::default();
        let judged = self.run_and_add(&self.report_job(plan.clone(), &report), &mut cost)?;
        let judged = self.require_start(&plan, judged)?;
        let (mut view, status) = (view(&judged, None, &report), judged.verdict.verdict);
        if status == Status::Pass {
            let mut summary = Summary::new(self)?;
            summary.add(&judged.verdict);
            view.rows.retain(|(label, _)| *label != "allowed");
            let before_hash = view.rows.len().saturating_sub(2);
            view.rows.splice(before_hash..before_hash, summary.rows());
            if summary.faults == 0 {
                say("warning: no fault fired");
            }
        }
        let console = flags.console();
        console.show(&view, &fields(&judged.verdict, cost, &report.to_string_lossy()))?;
        if matches!(status, Status::Broken | Status::NoConvergence)
            && let Some(limit) = flags.begin_shrinking()
        {
            interrupt::install();
            match self.shrink(plan, judged, None, &report, limit) {
                Ok(failure) => console.verdict(&failure.view),
                Err(problem) => say(&format!("not shrunk: {}", problem.into_reason())),
            }
        }
        Ok(status.exit_code())
    }

    fn shrink_command(&mut self, Search { rerun, limits }: &Search) -> Result<u8, Problem> {
        self.jobs = limits.jobs.get();
        let (plan, judged) = self.reproduce(&rerun.of.report, rerun.force)?;
        interrupt::install();
        let failure = self.shrink(
            plan,
            judged,
            rerun.of.check.as_deref(),
            &rerun.of.report,
            limits.time_limit(),
        )?;
        Console::new(rerun.json).show(&failure.view, &failure.shrunk)?;
        Ok(failure.view.status.exit_code())
    }

    /// Calls `work` with the runs of a plan under other seeds.
    pub(super) fn reseeded<T>(&self, plan: &Plan, work: impl FnOnce(Reseeded<'_>) -> T) -> T {
        let run = |seed| {
            let plan = super::sweep::reseeded(plan, seed);
            let judged = self
                .run(&self.job(plan.clone()))
                .and_then(|judged| self.require_start(&plan, judged));
            judged.map(|judged| judged.verdict).map_err(Problem::into_reason)
        };
        work(Reseeded { seed: plan.seed, jobs: self.jobs, run: &run })
    }

    fn verify(
        &mut self,
        target: &Target,
        limit: Duration,
        console: Console,
    ) -> Result<u8, Problem> {
        let (path, plan, file) =
            match (&self.plans, self.test.saved_plan.clone().filter(|_| target.plan.is_some())) {
                (Plans::Saved(plan), Some(file)) => (file.clone(), Plan::clone(plan), file),
                _ if target.path.is_dir() => {
                    // The report has the options of its run, but the program may now have other settings.
                    let settings = self.test.system.rules.settings.clone();
                    let (plan, _) = self.read(&target.path)?;
                    self.test.system.rules.settings = settings;
                    (target.path.clone(), plan, target.path.join("plan.json"))
                }
                _ => {
                    return Err(Problem::error(
                        "name a report, or pass a saved plan with `--plan`",
                    ));
                }
            };
        interrupt::install();
        let run = self.repeat_command("run", target, Some(&file));
        let again = |seed| format!("{run} --seed {seed}");
        let (view, fields) = self
            .reseeded(&plan, |runs| runs.verify(&path, limit, again))
            .map_err(Problem::Error)?;
        console.show(&view, &fields)?;
        Ok(view.status.exit_code())
    }

    /// It still works once the bug is fixed, but then cannot measure how often the plan fails.
    fn save(
        &mut self,
        SaveFlags { report, file, max_seconds }: &SaveFlags,
    ) -> Result<String, Problem> {
        let ((plan, _), path) = (self.read(report)?, &program::resolve(file));
        if path.exists() {
            return Err(Problem::Error(format!("cannot create {}: it exists", path.display())));
        }
        self.pin_files(report);
        let limit = Duration::from_secs(*max_seconds);
        let rate =
            self.reseeded(&plan, |runs| runs.rate_of(report, limit)).map_err(Problem::error)?;
        let text = saved::print(&plan, &self.test.system, rate.as_ref());
        path.parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| File::create_new(path)?.write_all(text.as_bytes()))
            .map_err(|error| {
                Problem::Error(format!("cannot create {}: {error}", path.display()))
            })?;
        let rate = rate.map(|rate| format!("\n{rate}")).unwrap_or_default();
        if self.test.system.rules.settings.is_some() {
            return Ok(format!(
                "wrote {0}; `mettle run`, `mettle sweep` and `mettle verify` take it with `--plan {0}`{rate}",
                path.display()
            ));
        }
        let argument = path.strip_prefix(&self.program.directory).unwrap_or(path).to_string_lossy();
        Ok(format!("wrote {}; a test runs it with `.plan({argument:?})`{rate}", path.display()))
    }

    /// Reads a report's plan and verdict, and adopts its options.
    pub(super) fn read(&mut self, report: &Path) -> Result<(Plan, Verdict), Problem> {
        let rules = &mut self.test.system.rules;
        *rules = Rules::of_report(report).map_err(Problem::Error)?.unwrap_or_else(|| Rules {
            file_system: FileSystem::Posix,
            is_isolated: false,
            has_powersafe_overwrite: self.test.has_garbage == Some(false),
            ..rules.clone()
        });
        self.read_files(report)
    }

    pub(super) fn read_files(&self, report: &Path) -> Result<(Plan, Verdict), Problem> {
        let plan = report.join("plan.json");
        let in_file = |path: &Path, error: &dyn std::fmt::Display| {
            Problem::Error(format!("{}: {error}", path.display()))
        };
        let text = |path: &Path| read_text(path).map_err(|error| in_file(path, &error));
        let parsed = planner::parse(&plan.display().to_string(), &text(&plan)?, &self.test.system)
            .map_err(Problem::Error)?;
        Ok((
            parsed,
            Verdict::read(report).map_err(|error| in_file(&report.join("verdict.json"), &error))?,
        ))
    }
}
