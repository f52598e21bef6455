//! Runs one plan in a child process, and parses its result.

use std::ffi::OsString;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use mettle_reports::commands::Commands;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use mettle_sweep::RunReach;
use mettle_sweep::child::{self, Cost, Forward};

use super::program::current_binary;
use super::{ChildResult, Judged, Program};
use crate::error::HarnessError;
use mettle_world::stream::Fork;

/// Number of trailing stderr lines shown when a child fails.
const STDERR_LINES: usize = 40;

/// The plan and options of one run.
#[derive(Clone, Debug)]
pub(crate) struct RunJob {
    /// The plan to run.
    pub(crate) plan: Plan,
    /// Absolute path of the report directory; `None` writes no report.
    pub(crate) report: Option<PathBuf>,
    /// Follow-up commands to show in the report.
    pub(crate) commands: Option<Commands>,
    /// Tracing filter for the servers' log; `None` shows no log.
    pub(crate) log: Option<String>,
    /// Inspection options (events to list, where to stop), encoded for `child --look`.
    pub(crate) look: Option<String>,
    /// Reseeds the run from a given simulated time on.
    pub(crate) fork: Option<Fork>,
    /// Step limit of the linearizability search.
    pub(crate) steps: Option<u64>,
    /// Wall-clock time limit, in seconds.
    pub(crate) seconds: Option<u64>,
    /// Binary to run instead of the current one.
    pub(crate) runner: Option<PathBuf>,
    /// Extra arguments for the child.
    pub(crate) words: Vec<OsString>,
    /// Extra environment variables.
    pub(crate) env: Vec<(&'static str, OsString)>,
    /// The child's working directory; `None` inherits the parent's.
    pub(crate) folder: Option<PathBuf>,
    /// Where the child's stderr goes, and whether an interrupt reaches it.
    pub(crate) forward: Forward,
    /// Whether the child is the simulator binary or a test.
    pub(crate) program: Program,
}

impl RunJob {
    /// Creates a job for the built-in server, with no output and no report.
    pub(crate) fn new(plan: Plan) -> RunJob {
        RunJob::by(Program::SIMULATOR, plan)
    }

    /// Like [`RunJob::new`], with `program` as the child.
    pub(crate) fn by(program: Program, plan: Plan) -> RunJob {
        RunJob {
            program,
            plan,
            report: None,
            commands: None,
            log: None,
            look: None,
            fork: None,
            steps: None,
            seconds: None,
            runner: None,
            words: program.words(),
            env: Vec::new(),
            folder: None,
            forward: Forward::default(),
        }
    }
}

/// The outcome of a child process.
#[derive(Debug)]
pub(crate) struct RunEnd {
    /// The verdict, or the harness error that prevented one.
    pub(crate) verdict: Result<Verdict, HarnessError>,
    /// The ids of the faults that worked.
    pub(crate) worked: Vec<u32>,
    /// What its executables have reached, if that was measured.
    pub(crate) reach: Option<RunReach>,
    /// Resource usage of the child.
    pub(crate) cost: Cost,
}

/// Runs a job in a child process.
pub(crate) fn run(job: &RunJob) -> RunEnd {
    let (judged, cost) = run_judged(job);
    let mut judged = judged.and_then(Judged::reported);
    let reach = judged.as_mut().ok().and_then(|judged| judged.reach.take());
    let worked = judged.as_ref().map(|judged| judged.worked.clone()).unwrap_or_default();
    RunEnd { verdict: judged.map(|judged| judged.verdict), worked, reach, cost }
}

/// Like [`run`], but returns the child's full result, which includes when and where each fault fired.
pub(crate) fn run_judged(job: &RunJob) -> (Result<Judged, HarnessError>, Cost) {
    match execute(job) {
        Ok((output, cost)) => (parse_result(&output), cost),
        Err(error) => (Err(error), Cost::default()),
    }
}

/// Runs a job whose `look` option requests an event listing, and returns the listing.
pub(crate) fn listed(job: &RunJob) -> Result<String, HarnessError> {
    let (output, _) = execute(job)?;
    parse_result(&output).map(|_| String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Returns the child's command-line arguments.
fn words(job: &RunJob) -> Vec<OsString> {
    let fork = job.fork.map(|fork| fork.to_string().into());
    let text = |commands| serde_json::to_string(commands).expect("the commands serialize to JSON");
    let options: [(&str, Option<OsString>); 7] = [
        ("--report", job.report.clone().map(Into::into)),
        ("--commands", job.commands.as_ref().map(text).map(Into::into)),
        ("--log", job.log.clone().map(Into::into)),
        ("--look", job.look.clone().map(Into::into)),
        ("--fork", fork),
        ("--steps", job.steps.map(|steps| steps.to_string().into())),
        ("--seconds", job.seconds.map(|seconds| seconds.to_string().into())),
    ];
    let given = options.into_iter().filter_map(|(name, value)| Some([name.into(), value?]));
    std::iter::once("child".into()).chain(given.flatten()).chain(job.words.clone()).collect()
}

/// Fails if writing a report to `folder` could replace a file that Mettle has not written.
pub(crate) fn check_report(folder: &Path) -> Result<(), HarnessError> {
    mettle_output::report::check(folder)
        .map_err(|cause| HarnessError::Path { path: folder.to_owned(), cause })
}

fn execute(job: &RunJob) -> Result<(Output, Cost), HarnessError> {
    job.report.as_deref().map_or(Ok(()), check_report)?;
    let mut command = command(job)?;
    // The parent-death signal is tied to the spawning thread. That is safe, as this thread also waits for the child.
    child::end_with_parent(&mut command, libc::SIGTERM);
    child::run(&mut command, job.plan.print().as_bytes(), &job.forward)
        .map_err(|cause| HarnessError::NoChild { cause })
}

pub(super) fn command(job: &RunJob) -> Result<Command, HarnessError> {
    let program = job.runner.clone().map_or_else(current_binary, Ok)?;
    let mut command = job.program.command(&program, &words(job));
    if let Some(folder) = &job.folder {
        command.current_dir(folder);
    }
    // A separate process group keeps the terminal's Ctrl-C from reaching the child.
    command.process_group(0);
    command.envs(job.env.iter().map(|(name, value)| (name, value)));
    Ok(command)
}

fn parse_result(Output { status, stdout, stderr }: &Output) -> Result<Judged, HarnessError> {
    let line = stdout.split(|byte| *byte == b'\n').rfind(|line| !line.is_empty());
    match line.map(serde_json::from_slice::<ChildResult>) {
        Some(Ok(ChildResult::Judged(judged))) if status.success() => Ok(*judged),
        Some(Ok(ChildResult::Stopped { page })) => Err(HarnessError::Stopped { page }),
        Some(Ok(ChildResult::Harness { reason, trace })) => {
            Err(HarnessError::InChild { reason, trace })
        }
        _ => Err(HarnessError::Unanswered {
            exit: match (status.signal(), status.code()) {
                (Some(signal), _) => format!("was killed by signal {signal}"),
                (_, Some(code @ 1..)) => format!("exited with code {code}"),
                _ => "exited without a result".to_owned(),
            },
            has_aborted: status.signal() == Some(libc::SIGABRT),
            complaints: tail(&String::from_utf8_lossy(stderr)),
        }),
    }
}

/// Returns the last lines of a child's stderr.
fn tail(captured: &str) -> Vec<String> {
    let lines: Vec<&str> = captured.lines().collect();
    let last = &lines[lines.len().saturating_sub(STDERR_LINES)..];
    last.iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests {
    use std::process::ExitStatus;

    use super::*;

    #[test]
    fn a_child_without_a_result_is_a_harness_error_with_its_stderr() {
        let error = |code: i32, stdout: &str, stderr: &str| {
            let status = ExitStatus::from_raw(code << 8);
            let output = Output { status, stdout: stdout.into(), stderr: stderr.into() };
            parse_result(&output).unwrap_err().to_string()
        };
        assert_eq!(
            error(101, "", "panicked at x\nindex out of range\n"),
            "the child process exited with code 101\n  panicked at x\n  index out of range"
        );
        let line = r#"{"harness":{"reason":"stuck","trace":["a","b"]}}"#;
        assert_eq!(error(0, line, ""), "stuck; last events:\n  a\n  b");
    }
}
