//! Runs one child process: sends it a plan, then collects its result and resource usage.

use std::ffi::OsString;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, ChildStderr, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use mettle_harness::executable::{Executables, selected};
use mettle_reports::commands::Commands;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::program::current_binary;
use super::{ChildResult, Interrupt, Judged, Program};
use crate::console::{Console, warn};
use crate::error::HarnessError;
use crate::machine::end_with_parent;
use crate::stream::Fork;

/// Number of trailing stderr lines shown when a child fails.
const STDERR_LINES: usize = 40;

/// Interval at which the parent checks for an interrupt to forward to the child.
const INTERRUPT_POLL: Duration = Duration::from_millis(50);

/// `ru_maxrss` counts bytes on macOS, and KiB elsewhere.
const MAXRSS_PER_MB: f64 = if cfg!(target_os = "macos") { 1024.0 * 1024.0 } else { 1024.0 };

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
    /// Destination of the child's stderr.
    pub(crate) stderr_mode: StderrMode,
    /// Whether the child is the simulator binary or a test.
    pub(crate) program: Program,
    /// An interrupt to forward as SIGTERM, for a child that must clean up before it exits.
    pub(crate) interrupt: Option<Interrupt>,
}

/// Destination of a child's stderr.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StderrMode {
    /// Captured, for error messages.
    Capture,
    /// Forwarded to the parent's stderr.
    Stderr,
    /// Forwarded to the parent's stdout, because it is the output that the user requested.
    Stdout,
}

impl RunJob {
    /// Creates a job for the simulator binary, with no output and no report.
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
            words: selected().map(Executables::args).unwrap_or_default(),
            env: Vec::new(),
            folder: None,
            stderr_mode: StderrMode::Capture,
            interrupt: None,
        }
    }
}

/// The outcome of a child process.
#[derive(Debug)]
pub(crate) struct RunEnd {
    /// The verdict, or the harness error that prevented one.
    pub(crate) verdict: Result<Verdict, HarnessError>,
    /// Resource usage of the child.
    pub(crate) cost: Cost,
}

/// Resource usage of a child process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cost {
    /// Wall-clock time, in seconds.
    pub(crate) wall_seconds: f64,
    /// User and system CPU time, in seconds.
    pub(crate) cpu_seconds: f64,
    /// Peak resident memory, in MB.
    pub(crate) peak_mb: f64,
}

/// Runs a job in a child process.
pub(crate) fn run(job: &RunJob) -> RunEnd {
    let (judged, cost) = run_judged(job);
    let judged = judged.and_then(Judged::reported);
    RunEnd { verdict: judged.map(|judged| judged.verdict), cost }
}

/// Like [`run`], but returns the child's full result, which includes when and where each fault fired.
pub(crate) fn run_judged(job: &RunJob) -> (Result<Judged, HarnessError>, Cost) {
    #[allow(clippy::disallowed_methods, reason = "the parent measures real time")]
    let begin = std::time::Instant::now();
    let (judged, used) = match start(job) {
        Ok(child) => {
            let Finished { judged, used, .. } = finish(child, job);
            (judged, used)
        }
        Err(error) => (Err(error), Used::default()),
    };
    let wall_seconds = begin.elapsed().as_secs_f64();
    let Used { cpu_seconds, peak_mb } = used;
    (judged, Cost { wall_seconds, cpu_seconds, peak_mb })
}

/// Runs a job whose `look` option requests an event listing, and returns the listing.
pub(crate) fn listed(job: &RunJob) -> Result<String, HarnessError> {
    let Finished { judged, captured, .. } = finish(start(job)?, job);
    judged.map(|_| captured)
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

fn start(job: &RunJob) -> Result<Child, HarnessError> {
    let program = job.runner.clone().map_or_else(current_binary, Ok)?;
    let mut command = job.program.command(&program, &words(job));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // The parent-death signal is tied to the spawning thread. That is safe, as this thread also waits for the child.
    end_with_parent(&mut command, libc::SIGTERM);
    if let Some(folder) = &job.folder {
        command.current_dir(folder);
    }
    // A separate process group keeps the terminal's Ctrl-C from reaching the child.
    command.process_group(0);
    command.envs(job.env.iter().map(|(name, value)| (name, value)));
    command.spawn().map_err(|cause| HarnessError::NoChild { cause })
}

/// The result, resource usage and stderr of a child that has exited.
struct Finished {
    judged: Result<Judged, HarnessError>,
    used: Used,
    /// The child's stderr; empty if it was forwarded.
    captured: String,
}

fn finish(mut child: Child, job: &RunJob) -> Finished {
    let plan = job.plan.print();
    let mut stdin = child.stdin.take().expect("stdin is piped");
    let mut stdout = child.stdout.take().expect("stdout is piped");
    let stderr = child.stderr.take().expect("stderr is piped");
    let pid = Pid::from_raw(child.id() as i32);
    let mut output = Vec::new();
    // Pipe errors are ignored: if the child exits early, its exit status reports the problem.
    let captured = std::thread::scope(|scope| {
        scope.spawn(move || stdin.write_all(plan.as_bytes()));
        let complaints = scope.spawn(|| forward(stderr, job.stderr_mode));
        let (running, ended) = mpsc::channel::<()>();
        if let Some(interrupt) = &job.interrupt {
            scope.spawn(move || {
                while ended.recv_timeout(INTERRUPT_POLL) == Err(RecvTimeoutError::Timeout) {
                    if interrupt.is_set() {
                        // The child has not been reaped, so its pid cannot have been reused.
                        let _ = kill(pid, Signal::SIGTERM);
                        return;
                    }
                }
            });
        }
        let _ = stdout.read_to_end(&mut output);
        drop(running);
        complaints.join().unwrap_or_default()
    });
    let (exit, used) = reap(&child);
    let captured = String::from_utf8_lossy(&captured).into_owned();
    Finished { judged: parse_result(&output, exit, &captured), used, captured }
}

/// Forwards a child's stderr line by line, or captures and returns it.
fn forward(mut stderr: ChildStderr, stderr_mode: StderrMode) -> Vec<u8> {
    let mut kept = Vec::new();
    if stderr_mode == StderrMode::Capture {
        let _ = stderr.read_to_end(&mut kept);
        return kept;
    }
    for line in BufReader::new(stderr).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        if stderr_mode == StderrMode::Stdout {
            Console::new(false).text(&line);
        } else {
            warn(&line);
        }
    }
    kept
}

fn parse_result(output: &[u8], exit: Exit, captured: &str) -> Result<Judged, HarnessError> {
    let line = output.split(|byte| *byte == b'\n').rfind(|line| !line.is_empty());
    match line.map(serde_json::from_slice::<ChildResult>) {
        Some(Ok(ChildResult::Judged(judged))) if exit == Exit::Code(0) => Ok(*judged),
        Some(Ok(ChildResult::Stopped { page })) => Err(HarnessError::Stopped { page }),
        Some(Ok(ChildResult::Harness { reason, trace })) => {
            Err(HarnessError::InChild { reason, trace })
        }
        _ => Err(HarnessError::Unanswered {
            exit: exit.to_string(),
            has_aborted: exit == Exit::Signal(libc::SIGABRT),
            complaints: tail(captured),
        }),
    }
}

/// Returns the last lines of a child's stderr.
fn tail(captured: &str) -> Vec<String> {
    let lines: Vec<&str> = captured.lines().collect();
    let last = &lines[lines.len().saturating_sub(STDERR_LINES)..];
    last.iter().map(ToString::to_string).collect()
}

/// Exit status of a process. `Lost` means that `wait4` failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Exit {
    Code(i32),
    Signal(i32),
    Lost,
}

impl std::fmt::Display for Exit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Exit::Code(0) => f.write_str("exited without a result"),
            Exit::Code(code) => write!(f, "exited with code {code}"),
            Exit::Signal(signal) => write!(f, "was killed by signal {signal}"),
            Exit::Lost => f.write_str("could not be waited for"),
        }
    }
}

/// CPU time and peak memory of a process.
#[derive(Clone, Copy, Debug, Default)]
struct Used {
    cpu_seconds: f64,
    peak_mb: f64,
}

/// Waits for a child and returns its exit status and resource usage. `std` does not expose the usage.
#[allow(unsafe_code, reason = "only wait4 reports the CPU time of a single child")]
fn reap(child: &Child) -> (Exit, Used) {
    let pid = child.id() as libc::pid_t;
    let mut status = 0;
    // SAFETY: rusage contains only integers, so all-zero bytes are a valid value.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    loop {
        // SAFETY: both pointers refer to live locals of the right type, and the pid is our own child, which no other
        // code waits for.
        let reaped = unsafe { libc::wait4(pid, &raw mut status, 0, &raw mut usage) };
        if reaped == pid {
            break;
        }
        if std::io::Error::last_os_error().kind() != std::io::ErrorKind::Interrupted {
            return (Exit::Lost, Used::default());
        }
    }
    let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
    let used = Used {
        cpu_seconds: seconds(usage.ru_utime) + seconds(usage.ru_stime),
        peak_mb: usage.ru_maxrss as f64 / MAXRSS_PER_MB,
    };
    let exit = if libc::WIFSIGNALED(status) {
        Exit::Signal(libc::WTERMSIG(status))
    } else {
        Exit::Code(libc::WEXITSTATUS(status))
    };
    (exit, used)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    #[allow(clippy::zombie_processes, reason = "reaping is what is tested")]
    fn a_child_is_reaped_with_its_exit_and_its_times() {
        let child = Command::new("sh").args(["-c", "exit 7"]).spawn().unwrap();
        let (exit, used) = reap(&child);
        assert_eq!(exit, Exit::Code(7));
        assert!(used.peak_mb > 0.0);
        let child = Command::new("sh").args(["-c", "kill -9 $$"]).spawn().unwrap();
        assert_eq!(reap(&child).0, Exit::Signal(9));
    }

    #[test]
    fn a_child_without_a_result_is_a_harness_error_with_its_stderr() {
        let error =
            parse_result(b"", Exit::Code(101), "panicked at x\nindex out of range\n").unwrap_err();
        assert_eq!(
            error.to_string(),
            "the child process exited with code 101\n  panicked at x\n  index out of range"
        );
        let line = br#"{"harness":{"reason":"stuck","trace":["a","b"]}}"#;
        let error = parse_result(line, Exit::Code(0), "").unwrap_err();
        assert_eq!(error.to_string(), "stuck; last events:\n  a\n  b");
    }
}
