//! Starts one child, gives it a plan, and takes back its answer and the times it used.

use std::ffi::OsString;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, ChildStderr, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use mettle_reports::commands::Commands;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::program::myself;
use super::{Answer, Interrupt, Judged, Program};
use crate::console::{Console, warn};
use crate::error::HarnessError;
use crate::machine::end_with_parent;
use crate::stream::Fork;

/// How much of a failed child's standard error is shown.
const STDERR_LINES: usize = 40;

/// How often the parent looks for an interrupt to pass on.
const INTERRUPT_POLL: Duration = Duration::from_millis(50);

/// `ru_maxrss` counts bytes on macOS, and KiB elsewhere.
const MAXRSS_PER_MB: f64 = if cfg!(target_os = "macos") { 1024.0 * 1024.0 } else { 1024.0 };

/// One run to be made.
#[derive(Clone, Debug)]
pub(crate) struct RunJob {
    /// What to run.
    pub(crate) plan: Plan,
    /// Where to write the report, absolute; none is written otherwise.
    pub(crate) report: Option<PathBuf>,
    /// The commands that the report names.
    pub(crate) commands: Option<Commands>,
    /// Show the servers' log.
    pub(crate) log: Option<String>,
    /// What somebody wants to see of the run, as `child --look` takes it.
    pub(crate) look: Option<String>,
    /// Leave the plan's own future for another one.
    pub(crate) fork: Option<Fork>,
    /// How many steps the judge may take to find the order of the operations.
    pub(crate) steps: Option<u64>,
    /// How long the run may take, in real seconds.
    pub(crate) seconds: Option<u64>,
    /// Another program than this one.
    pub(crate) runner: Option<PathBuf>,
    /// More words for the child.
    pub(crate) words: Vec<OsString>,
    /// Extra environment.
    pub(crate) env: Vec<(&'static str, OsString)>,
    /// The child's working folder; the parent's when absent.
    pub(crate) folder: Option<PathBuf>,
    /// Where what the child says on standard error goes.
    pub(crate) says: Says,
    /// Who plays the child.
    pub(crate) program: Program,
    /// Passed on to the child as SIGTERM, for a child that cleans up before it ends.
    pub(crate) interrupt: Option<Interrupt>,
}

/// Where a child's standard error goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Says {
    /// Nowhere: it is kept for errors.
    Nothing,
    /// To standard error.
    Beside,
    /// To standard output: it is what was asked for.
    Aloud,
}

impl RunJob {
    /// A quiet run without a report.
    pub(crate) fn new(plan: Plan) -> RunJob {
        RunJob::by(Program::SIMULATOR, plan)
    }

    /// The same by this program.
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
            words: Vec::new(),
            env: Vec::new(),
            folder: None,
            says: Says::Nothing,
            interrupt: None,
        }
    }
}

/// How a child ended.
#[derive(Debug)]
pub(crate) struct RunEnd {
    /// The verdict; or what went wrong with the harness.
    pub(crate) verdict: Result<Verdict, HarnessError>,
    /// What it took.
    pub(crate) cost: Cost,
}

/// What a child's process took.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cost {
    /// Real time, in seconds.
    pub(crate) wall_seconds: f64,
    /// User and system time of the process, in seconds.
    pub(crate) cpu_seconds: f64,
    /// The most memory it held, in MB.
    pub(crate) peak_mb: f64,
}

/// Runs a job in a process of its own.
pub(crate) fn run(job: &RunJob) -> RunEnd {
    let (judged, cost) = run_judged(job);
    let judged = judged.and_then(Judged::reported);
    RunEnd { verdict: judged.map(|judged| judged.verdict), cost }
}

/// The same, with what its faults did.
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

/// Runs a job whose look lists events; answers the lines.
pub(crate) fn listed(job: &RunJob) -> Result<String, HarnessError> {
    let Finished { judged, complained, .. } = finish(start(job)?, job);
    judged.map(|_| complained)
}

/// The command line of a job.
fn words(job: &RunJob) -> Vec<OsString> {
    let fork = job.fork.map(|fork| fork.to_string().into());
    let text = |commands| serde_json::to_string(commands).expect("commands have only string keys");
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
    let program = job.runner.clone().map_or_else(myself, Ok)?;
    let mut command = job.program.command(&program, &words(job));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // The thread that starts a child also waits for it.
    end_with_parent(&mut command, libc::SIGTERM);
    if let Some(folder) = &job.folder {
        command.current_dir(folder);
    }
    // Ctrl-C on a terminal is the parent's.
    command.process_group(0);
    command.envs(job.env.iter().map(|(name, value)| (name, value)));
    command.spawn().map_err(|cause| HarnessError::NoChild { cause })
}

/// What is left of a child.
struct Finished {
    judged: Result<Judged, HarnessError>,
    used: Used,
    /// Its standard error, where that went nowhere.
    complained: String,
}

fn finish(mut child: Child, job: &RunJob) -> Finished {
    let plan = job.plan.print();
    let mut stdin = child.stdin.take().expect("stdin is piped");
    let mut stdout = child.stdout.take().expect("stdout is piped");
    let stderr = child.stderr.take().expect("stderr is piped");
    let pid = Pid::from_raw(child.id() as i32);
    let mut said = Vec::new();
    // A child that ends before it has read or said everything shows in its exit.
    let complained = std::thread::scope(|scope| {
        scope.spawn(move || stdin.write_all(plan.as_bytes()));
        let complaints = scope.spawn(|| forward(stderr, job.says));
        let (running, ended) = mpsc::channel::<()>();
        if let Some(interrupt) = &job.interrupt {
            scope.spawn(move || {
                while ended.recv_timeout(INTERRUPT_POLL) == Err(RecvTimeoutError::Timeout) {
                    if interrupt.asked() {
                        // The child is not reaped yet, so the number is still its own.
                        let _ = kill(pid, Signal::SIGTERM);
                        return;
                    }
                }
            });
        }
        let _ = stdout.read_to_end(&mut said);
        drop(running);
        complaints.join().unwrap_or_default()
    });
    let (exit, used) = reap(&child);
    let complained = String::from_utf8_lossy(&complained).into_owned();
    Finished { judged: answer(&said, exit, &complained), used, complained }
}

/// Prints a child's standard error, or returns it.
fn forward(mut stderr: ChildStderr, says: Says) -> Vec<u8> {
    let mut kept = Vec::new();
    if says == Says::Nothing {
        let _ = stderr.read_to_end(&mut kept);
        return kept;
    }
    for line in BufReader::new(stderr).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        if says == Says::Aloud { Console::new(false).say(&line) } else { warn(&line) }
    }
    kept
}

fn answer(said: &[u8], exit: Exit, complained: &str) -> Result<Judged, HarnessError> {
    let line = said.split(|byte| *byte == b'\n').rfind(|line| !line.is_empty());
    match line.map(serde_json::from_slice::<Answer>) {
        Some(Ok(Answer::Judged(judged))) if exit == Exit::Code(0) => Ok(*judged),
        Some(Ok(Answer::Stopped { page })) => Err(HarnessError::Stopped { page }),
        Some(Ok(Answer::Harness { reason, trace })) => Err(HarnessError::InChild { reason, trace }),
        _ => Err(HarnessError::Unanswered {
            exit: exit.to_string(),
            has_aborted: exit == Exit::Signal(libc::SIGABRT),
            complaints: tail(complained),
        }),
    }
}

/// The last lines of what a child complained of.
fn tail(complained: &str) -> Vec<String> {
    let lines: Vec<&str> = complained.lines().collect();
    let last = &lines[lines.len().saturating_sub(STDERR_LINES)..];
    last.iter().map(ToString::to_string).collect()
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Exit {
    Code(i32),
    Signal(i32),
    Lost,
}

impl std::fmt::Display for Exit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Exit::Code(0) => f.write_str("ended without an answer"),
            Exit::Code(code) => write!(f, "ended with exit code {code}"),
            Exit::Signal(signal) => write!(f, "was ended by signal {signal}"),
            Exit::Lost => f.write_str("was lost"),
        }
    }
}

/// What a process used.
#[derive(Clone, Copy, Debug, Default)]
struct Used {
    cpu_seconds: f64,
    peak_mb: f64,
}

/// Waits for a child and takes its usage, which `std` does not give.
#[allow(unsafe_code, reason = "wait4 is the only way to one child's own CPU time")]
fn reap(child: &Child) -> (Exit, Used) {
    let pid = child.id() as libc::pid_t;
    let mut status = 0;
    // SAFETY: rusage is plain integers, for which all zero bytes are a value.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    loop {
        // SAFETY: both pointers are to live locals of the right type; the pid is a child of ours
        // that nobody else waits for.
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
    fn a_child_without_an_answer_is_a_harness_error_with_its_last_words() {
        let says = answer(b"", Exit::Code(101), "panicked at x\nindex out of range\n").unwrap_err();
        assert_eq!(
            says.to_string(),
            "the child process ended with exit code 101\n  panicked at x\n  index out of range"
        );
        let line = br#"{"harness":{"reason":"stuck","trace":["a","b"]}}"#;
        let says = answer(line, Exit::Code(0), "").unwrap_err();
        assert_eq!(says.to_string(), "stuck; last events:\n  a\n  b");
    }
}
