//! Runs one child process: sends it its input, then collects its output and resource usage.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, ChildStderr, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use mettle_checker::display::printable;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

pub use mettle_reports::summary::Cost;

use crate::interrupt;

/// Begins a line of a child's stderr that the user should see while it runs.
pub const NOTICE: &str = "mettle-notice ";

/// Makes the parent of this process show a line at once.
pub fn announce(line: &str) {
    // A simulated thread may hold the lock of the standard error.
    let stderr = io::stderr().as_fd().try_clone_to_owned().map(std::fs::File::from);
    let _ = stderr.and_then(|mut stderr| {
        stderr.write_all(format!("{NOTICE}{}\n", printable(line)).as_bytes())
    });
}

/// Interval at which the parent checks for an interrupt to forward to the child.
const INTERRUPT_POLL: Duration = Duration::from_millis(50);

/// `ru_maxrss` counts bytes on macOS, and KiB elsewhere.
const MAXRSS_PER_MB: f64 = if cfg!(target_os = "macos") { 1024.0 * 1024.0 } else { 1024.0 };

/// What passes between the user and a running child.
#[derive(Clone, Debug, Default)]
pub struct Forward {
    /// Receives each line of the child's stderr, which is then not captured.
    pub stderr: Option<fn(&str)>,
    /// An interrupt to send as SIGTERM, for a child that must clean up before it exits.
    pub interrupt: bool,
}

/// Makes Linux send `signal` to the command's process when the thread that starts it ends, even by SIGKILL.
#[allow(unsafe_code, reason = "std does not expose PR_SET_PDEATHSIG")]
pub fn end_with_parent(command: &mut Command, signal: libc::c_int) {
    let parent = std::process::id();
    #[cfg(not(target_os = "linux"))]
    let _ = signal;
    // SAFETY: both calls are safe between fork and exec, and nothing is allocated.
    unsafe {
        command.pre_exec(move || {
            #[cfg(target_os = "linux")]
            if libc::prctl(libc::PR_SET_PDEATHSIG, signal) != 0 {
                return Err(io::Error::last_os_error());
            }
            // The parent may have exited before the `prctl` call.
            if libc::getppid() as u32 == parent { Ok(()) } else { Err(io::ErrorKind::Other.into()) }
        });
    }
}

/// A process group that is killed when this is dropped, or when this process ends in any way.
///
/// Unlike [`end_with_parent`], it covers the children of a command.
pub struct Group(Child);

impl Group {
    /// Creates a group for a command that has not started yet.
    pub fn around(command: &mut Command) -> io::Result<Group> {
        // Only this process has the other end of the leader's input, so Linux closes that when it ends.
        let mut leader = Command::new("/bin/sh");
        leader.args(["-c", "read -r line; kill -s KILL 0"]).process_group(0);
        let leader =
            leader.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        command.process_group(leader.id() as i32);
        Ok(Group(leader))
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // Waiting closes the input first.
        let _ = self.0.wait();
    }
}

/// Like [`run`], for a child that has nothing to clean up, and is killed if this process ends.
pub fn run_attached(command: &mut Command, input: &[u8]) -> io::Result<(Output, Cost)> {
    // This thread also waits for the child, so it cannot end earlier than the process.
    end_with_parent(command, libc::SIGKILL);
    // A run that begins after an interrupt writes the result so far.
    run(command, input, &Forward { stderr: None, interrupt: !interrupt::is_set() })
}

/// Runs a command to its end.
pub fn run(command: &mut Command, input: &[u8], forward: &Forward) -> io::Result<(Output, Cost)> {
    #[allow(clippy::disallowed_methods, reason = "the parent measures real time")]
    let begun = Instant::now();
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let (Some(mut stdin), Some(mut output), Some(errors)) =
        (child.stdin.take(), child.stdout.take(), child.stderr.take())
    else {
        unreachable!("all three are piped")
    };
    let (pid, mut stdout) = (Pid::from_raw(child.id() as i32), Vec::new());
    // Pipe errors are ignored: if the child exits early, its exit status reports the problem.
    let stderr = std::thread::scope(|scope| {
        scope.spawn(move || stdin.write_all(input));
        let stderr = scope.spawn(|| read_stderr(errors, forward.stderr));
        let _ = forwarding_interrupt(forward.interrupt.then_some(pid), || {
            output.read_to_end(&mut stdout)
        });
        stderr.join().unwrap_or_default()
    });
    let (status, usage) = reap(pid)?;
    let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
    let cost = Cost {
        wall_seconds: begun.elapsed().as_secs_f64(),
        cpu_seconds: seconds(usage.ru_utime) + seconds(usage.ru_stime),
        peak_mb: usage.ru_maxrss as f64 / MAXRSS_PER_MB,
    };
    Ok((Output { status, stdout, stderr }, cost))
}

/// Like [`run_attached`], for a child whose standard input and output are a socket.
pub(crate) fn run_on_socket(mut command: Command, socket: UnixStream) -> io::Result<()> {
    end_with_parent(&mut command, libc::SIGKILL);
    command.stdin(OwnedFd::from(socket.try_clone()?)).stdout(OwnedFd::from(socket));
    let mut child = command.stderr(Stdio::piped()).spawn()?;
    // Otherwise the other end would not notice that the child has ended.
    drop(command);
    let (pid, errors) = (Pid::from_raw(child.id() as i32), child.stderr.take());
    forwarding_interrupt(Some(pid), || errors.map(|errors| read_stderr(errors, Some(|_| {}))));
    child.wait().map(drop)
}

/// Sends SIGTERM to a child that has not been reaped, if an interrupt arrives during `wait`.
fn forwarding_interrupt<T>(child: Option<Pid>, wait: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_waiting, ended) = mpsc::channel::<()>();
        if let Some(pid) = child {
            scope.spawn(move || {
                while ended.recv_timeout(INTERRUPT_POLL) == Err(RecvTimeoutError::Timeout) {
                    if interrupt::is_set() {
                        let _ = kill(pid, Signal::SIGTERM);
                        return;
                    }
                }
            });
        }
        wait()
    })
}

/// Forwards a child's stderr line by line, or captures and returns it. Notices are printed at once.
fn read_stderr(stderr: ChildStderr, forward: Option<fn(&str)>) -> Vec<u8> {
    let mut captured = Vec::new();
    let mut reader = BufReader::new(stderr);
    let mut line = Vec::new();
    while reader.read_until(b'\n', &mut line).is_ok_and(|len| len > 0) {
        let text = String::from_utf8_lossy(&line);
        let text = text.strip_suffix('\n').unwrap_or(&text);
        match (text.strip_prefix(NOTICE), forward) {
            (Some(notice), _) => _ = writeln!(io::stderr(), "{}", printable(notice)),
            (None, Some(forward)) => forward(text),
            (None, None) => captured.extend_from_slice(&line),
        }
        line.clear();
    }
    captured
}

#[allow(unsafe_code, reason = "only wait4 reports the CPU time of a single child")]
fn reap(child: Pid) -> io::Result<(ExitStatus, libc::rusage)> {
    let mut status = 0;
    // SAFETY: rusage contains only integers, so all-zero bytes are a valid value.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    // SAFETY: both pointers refer to live locals of the right type, and no other code waits for this child.
    while unsafe { libc::wait4(child.as_raw(), &raw mut status, 0, &raw mut usage) } < 0 {
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(io::Error::other(format!("it could not be waited for: {error}")));
        }
    }
    Ok((ExitStatus::from_raw(status), usage))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_ends_with_its_output_its_status_and_its_cost() {
        let sh = |script| run(Command::new("sh").args(["-c", script]), b"in", &Forward::default());
        let (Output { status, stdout, stderr }, cost) = sh("cat; echo err >&2; exit 7").unwrap();
        assert_eq!((status.code(), &*stdout, &*stderr), (Some(7), &b"in"[..], &b"err\n"[..]));
        assert!(cost.peak_mb > 0.0);
        assert_eq!(sh("kill -9 $$").unwrap().0.status.signal(), Some(9));
    }
}
