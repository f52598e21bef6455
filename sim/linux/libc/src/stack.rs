//! The stacks of simulated threads, trimmed to the frames of the system under test.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt;
use std::sync::Arc;

/// Maximum number of frames that are shown.
const FRAMES_MAX: usize = 30;
/// The prefixes of functions that only lead from one frame of the system to the next.
const LIBRARIES: [&str; 6] = ["std::", "core::", "alloc::", "tokio::", "mio::", "__rust"];

/// A frame without a symbol, and the libc functions that the simulator replaces, as they appear without line numbers.
const MEANINGLESS: [&str; 7] =
    ["<unknown>", "syscall", "epoll_wait", "write", "writev", "recv", "pthread_join"];

/// Where a thread waits. Displaying it reads the program's symbols, so do that only after the run.
#[derive(Clone, Debug)]
pub struct ThreadStack {
    /// The thread's name. A thread without one has its creator's, as on Linux.
    pub name: String,
    /// The system call that it is in.
    pub call: &'static str,
    /// When it made that call (ns).
    pub since_ns: u64,
    /// False if it only waits for its turn to run.
    pub is_blocked: bool,
    pub(crate) backtrace: Arc<Backtrace>,
}

impl ThreadStack {
    /// Returns its [`frames`].
    pub fn frames(&self) -> Vec<String> {
        frames(&self.backtrace)
    }
}

impl fmt::Display for ThreadStack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.is_blocked { "waits" } else { "is runnable" };
        let seconds = self.since_ns as f64 / 1e9;
        write!(f, "thread {:?} {state} in {} since {seconds:.6} s", self.name, self.call)?;
        self.frames().iter().try_for_each(|frame| write!(f, "\n    {frame}"))
    }
}

/// Returns the innermost frames of the system, each as `function at file:line`, after the library function that it has
/// called. This reads the program's symbols, so call it only after the run.
pub fn frames(backtrace: &Backtrace) -> Vec<String> {
    if backtrace.status() != BacktraceStatus::Captured {
        return Vec::new();
    }
    let mut frames = parse(&backtrace.to_string());
    let start = frames.iter().position(|frame| frame.contains("__rust_begin_short_backtrace"));
    frames.truncate(start.unwrap_or(frames.len()));
    frames.retain(|frame| !MEANINGLESS.contains(&frame.as_str()) && !is_simulator(frame));
    let is_rust = |frame: &str| frame.contains("::") || frame.contains(".rs:");
    let called = match frames.iter().position(|frame| is_rust(frame) && !is_library(frame)) {
        Some(own) => own.checked_sub(1),
        None => frames.iter().position(|frame| frame.contains("tokio")),
    };
    let kept = frames
        .into_iter()
        .enumerate()
        .filter(|(at, frame)| Some(*at) == called || !is_library(frame));
    let mut frames: Vec<String> = kept.map(|(_, frame)| frame).collect();
    frames.dedup();
    if let more @ 1.. = frames.len().saturating_sub(FRAMES_MAX) {
        frames.truncate(FRAMES_MAX);
        frames.push(format!("and {more} more"));
    }
    frames
}

/// A backtrace has no stable interface but its text: a numbered line for each function, and perhaps one for its place.
fn parse(text: &str) -> Vec<String> {
    let mut frames: Vec<String> = Vec::new();
    for line in text.lines().map(str::trim) {
        match frames.last_mut() {
            Some(frame) if line.starts_with("at ") => frame.extend([" ", line]),
            _ => frames.push(line.split_once(": ").map_or(line, |(_, name)| name).to_owned()),
        }
    }
    frames
}

fn is_simulator(frame: &str) -> bool {
    let kernel = mettle_kernel::SOURCE_FILE.trim_end_matches("lib.rs");
    [
        "mettle_libc::",
        "mettle_kernel::",
        "mettle_ptrace::",
        kernel,
        "_Unwind_",
        file!().trim_end_matches("stack.rs"),
    ]
    .iter()
    .any(|part| frame.contains(part))
}

fn is_library(frame: &str) -> bool {
    let function = frame.trim_start_matches(['<', '&']);
    LIBRARIES.iter().any(|prefix| function.starts_with(prefix))
        || frame.contains(" at /rustc/")
        || frame.contains("/tokio-1.")
}
