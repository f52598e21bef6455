//! The commands of `cargo mettle`, which the test that a report names carries out.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use mettle_reports::program;
use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::file::read_text;

use super::arguments::{Arguments, grammar};
use super::export::Export;
use super::failure::{EXIT_ERROR, wanted};
use super::replay::moment_ns;
use super::runner::Runner;
use super::{Problem, printable_lines, say, sweep_command};
use crate::rules::Rules;
use crate::{FileSystem, planner, saved};

fn parse(arguments: Vec<OsString>) -> Result<Arguments, u8> {
    Arguments::parse(grammar(), arguments).map_err(|error| explain(&error))
}

/// Prints a mistake on the command line, or the help. Returns the exit code.
pub(super) fn explain(error: &clap::Error) -> u8 {
    let is_help = error.print().is_ok() && !error.use_stderr();
    if is_help { 0 } else { EXIT_ERROR }
}

/// Returns how many simulations precede the one that a command is for. [`main`] reports any error.
pub(super) fn earlier_runs(arguments: Vec<OsString>) -> Option<u32> {
    Some(
        Rules::of_report(&Arguments::parse(grammar(), arguments).ok()?.report())
            .ok()??
            .earlier_runs,
    )
}

/// The main function of `cargo mettle`. Returns its exit code.
#[doc(hidden)]
pub fn cargo_mettle() -> u8 {
    // Cargo passes the subcommand's name as the first argument.
    let arguments: Vec<OsString> =
        std::env::args_os().skip(1).skip_while(|argument| argument == "mettle").collect();
    let report = match parse(arguments.clone()) {
        Ok(command) if command.verb == "merge" => return sweep_command::merge(&command),
        Ok(command) => command.report(),
        Err(code) => return code,
    };
    let missing =
        || format!("{} is not the report of a test: it has no program.json", report.display());
    say(&format!("error: {}", program::delegate(&arguments).unwrap_or_else(missing)));
    EXIT_ERROR
}

/// Carries out a command within the test. Returns its exit code.
pub(super) fn main(runner: Result<Runner, Problem>, arguments: Vec<OsString>) -> u8 {
    match parse(arguments) {
        Ok(command) if command.verb == "sweep" => sweep_command::sweep(runner, &command),
        Ok(command) => finish(runner.and_then(|runner| runner.carry_out(&command))),
        Err(code) => code,
    }
}

/// Prints the result of a command, and returns its exit code.
#[allow(clippy::print_stdout, reason = "command-line output")]
pub(super) fn finish(result: Result<(String, Status), Problem>) -> u8 {
    let (text, code) = match result {
        Ok((text, status)) => (text, status.exit_code()),
        Err(problem @ Problem::Failed(_)) => (problem.to_string(), problem.exit_code()),
        Err(problem) => {
            say(&problem.to_string());
            return problem.exit_code();
        }
    };
    if !text.is_empty() {
        println!("{}", printable_lines(&text));
    }
    code
}

impl Runner {
    pub(super) fn carry_out(mut self, arguments: &Arguments) -> Result<(String, Status), Problem> {
        let (report, check) = (&arguments.report(), || arguments.get::<String>("check"));
        let limit = || arguments.time_limit().expect("the limit has a default");
        if matches!(&*arguments.verb, "shrink" | "why") {
            self.jobs = arguments.get("jobs").map_or(self.jobs, std::num::NonZeroUsize::get);
        }
        match &*arguments.verb {
            "replay" => self.replay(arguments),
            "shrink" => {
                let (plan, judged) = self.reproduce(report)?;
                let failure = self.shrink(plan, judged, check().as_deref(), report, limit())?;
                Err(Problem::Failed(Box::new(failure)))
            }
            "why" => {
                let (plan, judged) = self.reproduce(report)?;
                let found = wanted(&judged.verdict, check().as_deref())?;
                Ok((self.why(&plan, &judged, found, report, limit())?, found.verdict))
            }
            "export" => {
                let request = Export::new(arguments);
                let destination = request.destination()?;
                let (plan, judged) = self.reproduce(report)?;
                if let Some((directory, at_ns)) =
                    destination.clone().zip(moment_ns(arguments, &judged.verdict, None)?)
                {
                    return Ok((self.export_all(plan, at_ns, directory)?, Status::Pass));
                }
                Ok((self.export(plan, &judged, &request, destination)?, Status::Pass))
            }
            "save" => {
                let file: PathBuf = arguments.get("FILE").expect("the file is required");
                Ok((self.save(report, &program::resolve(&file))?, Status::Pass))
            }
            "known" => {
                let (_, verdict) = self.read(report)?;
                let found = wanted(&verdict, check().as_deref())?;
                Ok((
                    mettle_sweep::known::draft(report, &verdict, found, check().is_none()),
                    Status::Pass,
                ))
            }
            verb => unreachable!("the grammar has no command `{verb}`"),
        }
    }

    /// It does not run the plan, so that it still works once the bug is fixed.
    fn save(&mut self, report: &Path, path: &Path) -> Result<String, Problem> {
        let (plan, _) = self.read(report)?;
        let text = saved::print(&plan, &self.test.system);
        path.parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| File::create_new(path)?.write_all(text.as_bytes()))
            .map_err(|error| {
                Problem::Error(format!("cannot create {}: {error}", path.display()))
            })?;
        if self.test.system.rules.settings.is_some() {
            return Ok(format!(
                "wrote {0}; `mettle run` and `mettle sweep` take it with `--plan {0}`",
                path.display()
            ));
        }
        let argument = path.strip_prefix(&self.program.directory).unwrap_or(path).to_string_lossy();
        Ok(format!("wrote {}; a test runs it with `.plan({argument:?})`", path.display()))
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
        let (plan, verdict) = (report.join("plan.json"), report.join("verdict.json"));
        let in_file = |path: &Path, error: &dyn std::fmt::Display| {
            Problem::Error(format!("{}: {error}", path.display()))
        };
        let text = |path: &Path| read_text(path).map_err(|error| in_file(path, &error));
        let parsed = planner::parse(&plan.display().to_string(), &text(&plan)?, &self.test.system)
            .map_err(Problem::Error)?;
        Ok((
            parsed,
            serde_json::from_str(&text(&verdict)?).map_err(|error| in_file(&verdict, &error))?,
        ))
    }
}
