//! The commands of `cargo mettle`, which the test that a report names carries out.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Parser};
use mettle_reports::program;
use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::file::read_text;

use super::export::Export;
use super::failure::{EXIT_ERROR, describe, wanted};
use super::runner::Runner;
use super::{Problem, Test, printable_lines, say};
use crate::job::Judged;
use crate::rules::Rules;
use crate::{FileSystem, planner, saved};

/// Investigates the report of a simulation test, by starting the test program that it names
#[derive(Parser)]
#[command(name = "cargo mettle")]
enum Command {
    /// Run a report's plan again, and compare the result with the recorded one
    Replay {
        #[command(flatten)]
        report: Report,
        /// Print the last events before the violation
        #[arg(long)]
        before_violation: bool,
    },
    /// Find the smallest run that fails in the same way
    Shrink(Limited),
    /// Find when the failure became inevitable, and which faults caused it
    Why(Limited),
    /// Write a node's disk as it was after the last crash before the failure
    Export(Export),
    /// Save a report's plan to a small file, which a test can run with `.plan(FILE)`
    Save {
        /// The report directory
        report: PathBuf,
        /// A new file, such as tests/plans/lost-write.json
        file: PathBuf,
    },
    /// Run the test with other seeds
    Sweep {
        /// Any report directory of the test, or the directory that holds them
        report: PathBuf,
        /// The seeds, such as 0..1000 (1000 excluded)
        #[arg(long, value_parser = seeds)]
        seeds: Range<u64>,
        /// Start no more runs after this many seconds
        #[arg(long, value_name = "S")]
        max_seconds: Option<u64>,
        /// Also try up to this many crash points of each seed
        #[arg(long, value_name = "N")]
        crash_points: Option<usize>,
        /// Run each seed twice, and fail if the runs differ
        #[arg(long)]
        twice: bool,
        /// Continue after a failure, group the failures, and shrink the first of each group
        #[arg(long)]
        keep_going: bool,
        /// Replace the test's file-system profile: posix or journalled
        #[arg(long, value_name = "PROFILE", value_parser = file_system)]
        file_system: Option<FileSystem>,
    },
}

impl Command {
    fn into_report(self) -> PathBuf {
        match self {
            Command::Replay { report, .. }
            | Command::Shrink(Limited { report, .. })
            | Command::Why(Limited { report, .. }) => report.report,
            Command::Sweep { report, .. }
            | Command::Save { report, .. }
            | Command::Export(Export { report, .. }) => report,
        }
    }
}

#[derive(Args)]
struct Report {
    /// The report directory
    report: PathBuf,
    /// Take the failure of this check instead of the first
    #[arg(long)]
    check: Option<String>,
}

#[derive(Args)]
struct Limited {
    #[command(flatten)]
    report: Report,
    /// Stop after this many seconds, with the result so far
    #[arg(long, value_name = "S", default_value_t = 600)]
    max_seconds: u64,
}

fn seeds(text: &str) -> Result<Range<u64>, &'static str> {
    let ends =
        text.split_once("..").and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    ends.ok_or("write a range, such as 0..1000")
}

fn file_system(text: &str) -> serde_json::Result<FileSystem> {
    serde_json::from_value(text.into())
}

fn parse(arguments: Vec<OsString>) -> Result<Command, u8> {
    Command::try_parse_from([OsString::from("cargo mettle")].into_iter().chain(arguments)).map_err(
        |error| {
            let is_help = error.print().is_ok() && !error.use_stderr();
            if is_help { 0 } else { EXIT_ERROR }
        },
    )
}

/// Returns how many simulations precede the one that a command is for. [`main`] reports any error.
pub(super) fn earlier_runs(arguments: Vec<OsString>) -> Option<u32> {
    let command = Command::try_parse_from([OsString::new()].into_iter().chain(arguments)).ok()?;
    Some(Rules::of_report(&command.into_report()).ok()??.earlier_runs)
}

/// The main function of `cargo mettle`. Returns its exit code.
#[doc(hidden)]
pub fn cargo_mettle() -> u8 {
    // Cargo passes the subcommand's name as the first argument.
    let arguments: Vec<OsString> =
        std::env::args_os().skip(1).skip_while(|argument| argument == "mettle").collect();
    let report = match parse(arguments.clone()) {
        Ok(command) => command.into_report(),
        Err(code) => return code,
    };
    let missing =
        || Err(format!("{} is not the report of a test: it has no program.json", report.display()));
    let ended = program::delegate(&arguments).unwrap_or_else(missing);
    ended.inspect_err(|error| say(&format!("error: {error}"))).unwrap_or(EXIT_ERROR)
}

/// Carries out a command within the test. Returns its exit code.
#[allow(clippy::print_stdout, reason = "command-line output")]
pub(super) fn main(test: Test, arguments: Vec<OsString>) -> u8 {
    let command = match parse(arguments) {
        Ok(command) => command,
        Err(code) => return code,
    };
    let (text, code) = match Runner::new(test).and_then(|runner| runner.carry_out(command)) {
        Ok((text, status)) => (text, status.exit_code()),
        Err(problem @ Problem::Failed(_)) => (problem.to_string(), problem.exit_code()),
        Err(problem) => {
            say(&problem.to_string());
            return problem.exit_code();
        }
    };
    println!("{}", printable_lines(&text));
    code
}

impl Runner {
    fn carry_out(mut self, command: Command) -> Result<(String, Status), Problem> {
        match command {
            Command::Replay { report, before_violation } => self.replay(&report, before_violation),
            Command::Shrink(Limited { report: Report { report, check }, max_seconds }) => {
                let (plan, judged) = self.reproduce(&report)?;
                let failure = self.shrink(
                    plan,
                    judged,
                    check.as_deref(),
                    &report,
                    Duration::from_secs(max_seconds),
                )?;
                Err(Problem::Failed(Box::new(failure)))
            }
            Command::Why(Limited { report: Report { report, check }, max_seconds }) => {
                let (plan, judged) = self.reproduce(&report)?;
                let found = wanted(&judged.verdict, check.as_deref())?;
                Ok((
                    self.why(&plan, &judged, found, &report, Duration::from_secs(max_seconds))?,
                    found.verdict,
                ))
            }
            Command::Export(request) => {
                let destination = request.destination()?;
                let (plan, judged) = self.reproduce(&request.report)?;
                Ok((self.export(plan, &judged, &request, destination)?, Status::Pass))
            }
            Command::Save { report, file } => {
                Ok((self.save(&report, &program::resolve(&file))?, Status::Pass))
            }
            Command::Sweep {
                report: _,
                seeds,
                max_seconds,
                crash_points,
                twice,
                keep_going,
                file_system,
            } => {
                let rules = &mut self.test.system.rules;
                rules.file_system = file_system.unwrap_or(rules.file_system);
                let search = &mut self.test.search;
                (search.seeds, search.time_limit) =
                    (Some(seeds), max_seconds.map(Duration::from_secs));
                search.crash_points = crash_points.unwrap_or(search.crash_points);
                search.twice |= twice;
                search.keeps_going |= keep_going;
                Ok((self.sweep()?.to_string(), Status::Pass))
            }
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
        let argument = path.strip_prefix(&self.program.directory).unwrap_or(path).to_string_lossy();
        Ok(format!("wrote {}; a test runs it with `.plan({argument:?})`", path.display()))
    }

    /// Reads a report's plan and verdict, and adopts its options.
    fn read(&mut self, report: &Path) -> Result<(Plan, Verdict), Problem> {
        match Rules::of_report(report).map_err(Problem::Error)? {
            Some(rules) => self.test.system.rules = rules,
            None => self.test.system.rules.file_system = FileSystem::Posix,
        }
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

    /// Runs a report's plan. Fails if that is not the run that the report recorded.
    fn reproduce(&mut self, report: &Path) -> Result<(Plan, Judged), Problem> {
        let (plan, recorded) = self.read(report)?;
        let judged = self.run(&self.job(plan.clone()))?;
        if judged.verdict.trace_hash != recorded.trace_hash {
            return Err(Problem::error(
                "this is not the recorded run: the test program or the plan has changed; run the test again",
            ));
        }
        Ok((plan, judged))
    }

    fn replay(
        &mut self,
        Report { report, check }: &Report,
        before_violation: bool,
    ) -> Result<(String, Status), Problem> {
        let (plan, recorded) = self.read(report)?;
        let around_ns =
            if before_violation { wanted(&recorded, check.as_deref())?.at_ns } else { None };
        let mut judged = self.run(&self.job_around(plan, around_ns))?;
        if judged.verdict.trace_hash == recorded.trace_hash {
            // They include the result under the other profile.
            judged.verdict.notes = recorded.notes;
        }
        let (events, verdict) = (std::mem::take(&mut judged.events[0]), &judged.verdict);
        let run = if verdict.trace_hash == recorded.trace_hash {
            format!("the same as recorded, with hash {}", verdict.trace_hash)
        } else {
            "not the recorded one: the test program or the plan has changed".to_owned()
        };
        let text = match wanted(verdict, check.as_deref()) {
            Ok(finding) => format!(
                "seed {} fails: {}",
                verdict.seed,
                describe(&judged, finding, &[("run", run)], report)
            ),
            Err(_) => format!("seed {} passes; the run is {run}", verdict.seed),
        };
        Ok((events.into_iter().chain([text]).collect::<Vec<_>>().join("\n"), verdict.verdict))
    }
}
