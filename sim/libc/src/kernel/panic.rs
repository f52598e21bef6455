//! Panics and crashes of simulated threads.
//!
//! The program can replace the panic hook, so the hook only supplies the location. A panic is noticed when it starts
//! to unwind, or earlier if the program's hook makes a system call.

use std::backtrace::Backtrace;
use std::panic::PanicHookInfo;

use mettle_world::host::Host;

use super::{HARNESS, Kernel, Sys, end, now_ns};
use crate::outcome::{Escape, Exit, ExitStatus};
use crate::raw::{self, Call};

/// Maximum number of system calls that the hook of a fatal panic may make.
const HOOK_CALLS_MAX: u32 = 10_000;
/// How much of a hook's output can stand in for the message, in bytes.
const OUTPUT_BYTES_MAX: usize = 1000;
/// After this time (ns), a hook counts as blocked.
const HOOK_NS: u64 = 1_000_000_000;
const NO_MESSAGE: &str = "a panic without a message";

/// A panic of a thread that is under way.
#[derive(Default)]
pub(super) struct Panic {
    /// The message and location, if the simulator's hook has run.
    message: Option<String>,
    /// What the program's hook has written.
    output: Vec<u8>,
    calls: u32,
    /// When the hook made its first system call (ns).
    begun_ns: Option<u64>,
    is_unwinding: bool,
}

/// Runs `work` in the kernel. If the caller is the simulator itself, ends the run with `problem` instead.
fn in_program<T>(problem: &str, work: impl FnOnce(&mut Sys) -> T) -> T {
    let thread = raw::simulated().filter(|thread| *thread != HARNESS);
    raw::forwarding(|| match thread {
        Some(thread) => work(&mut Sys::enter(thread)),
        None => {
            end(Err(Escape { backtrace: Some(Backtrace::force_capture()), ..Escape::new(problem) }))
        }
    })
}

/// The panic hook. It returns, because a thread that ended here would keep the hook locked.
pub(crate) fn on_panic(panic: &PanicHookInfo<'_>) {
    let place =
        panic.location().map_or_else(String::new, |at| format!("; at {}:{}", at.file(), at.line()));
    let message = format!("{}{place}", panic.payload_as_str().unwrap_or(NO_MESSAGE));
    in_program(&format!("the simulator panicked: {message}"), |sys| {
        sys.thread().panic = Some(Panic { message: Some(message), ..Panic::default() });
    });
}

pub(super) fn may_unwind(is_caught: bool) -> bool {
    let Some(thread) = raw::simulated().filter(|thread| *thread != HARNESS && is_caught) else {
        return false;
    };
    raw::forwarding(|| {
        let mut sys = Sys::enter(thread);
        // `resume_unwind` continues a panic that was already counted, or is control flow.
        if !raw::is_called_from(std::panic::resume_unwind as *const ()) {
            if !sys.unwinds_panics {
                return false;
            }
            sys.caught_panics += 1;
            let message = sys.panic_message(None);
            sys.add_to_log(format!("caught a panic: {message}\n"));
        }
        sys.thread().panic = Some(Panic { is_unwinding: true, ..Panic::default() });
        true
    })
}

pub(super) fn panicked(payload: Option<&str>) -> ! {
    in_program(&format!("the simulator panicked: {}", payload.unwrap_or(NO_MESSAGE)), |sys| {
        let message = sys.panic_message(payload);
        sys.crash(message)
    })
}

pub(super) fn crashed(cause: &str) -> ! {
    let problem =
        format!("the simulator crashed, perhaps on an invalid pointer in a system call: {cause}");
    in_program(&problem, |sys| {
        let message = format!("{cause} in thread {:?}", sys.thread().name);
        sys.crash(message)
    })
}

impl Kernel {
    /// Fails if a hook on `host`, or on any host, keeps a panic from unwinding.
    pub(super) fn check_blocked_hooks(&self, host: Option<Host>) -> Result<(), Escape> {
        let is_blocked = |panic: &Panic| {
            !panic.is_unwinding && panic.begun_ns.is_some_and(|at_ns| at_ns + HOOK_NS <= now_ns())
        };
        let threads = self.threads.values().filter(|it| it.panic.as_ref().is_some_and(is_blocked));
        let reason = "a thread has panicked and its hook does not return, so it is unknown whether the panic is caught";
        self.escape_if_any(threads.map(|it| it.process), host, reason)
    }
}

impl Sys {
    /// Updates the thread's panic at the start of a system call.
    pub(super) fn track_panic(&mut self, Call { number, args: [_, bytes, len, ..] }: Call) {
        if self.me == HARNESS || !std::thread::panicking() {
            return;
        }
        let panic = self.thread().panic.get_or_insert_default();
        panic.begun_ns.get_or_insert(now_ns());
        panic.calls = panic.calls.saturating_add(1);
        if number == libc::SYS_write && !panic.is_unwinding {
            // The call itself reports an invalid buffer.
            let _ = bytes.read_into(
                len.size().min(OUTPUT_BYTES_MAX - panic.output.len()),
                &mut panic.output,
            );
        }
        if panic.calls > HOOK_CALLS_MAX {
            self.finish_fatal_panic();
        }
    }

    /// Returns whether the thread is in the hook of a panic that ends its process. No other thread may run then, or a
    /// kill could hide the panic.
    pub(super) fn has_fatal_panic(&mut self) -> bool {
        std::thread::panicking()
            && !self.unwinds_panics
            && self.me != HARNESS
            && !self.thread().panic.as_ref().is_some_and(|panic| panic.is_unwinding)
    }

    /// Ends the process if the thread has a fatal panic.
    pub(super) fn finish_fatal_panic(&mut self) {
        if self.has_fatal_panic() {
            self.finish_panic();
        }
    }

    /// Ends the process if the thread is panicking.
    pub(super) fn finish_panic(&mut self) {
        if std::thread::panicking() {
            let message = self.panic_message(None);
            self.crash(message);
        }
    }

    fn panic_message(&mut self, payload: Option<&str>) -> String {
        let Panic { message, output, .. } = self.thread().panic.take().unwrap_or_default();
        message.or(payload.map(str::to_owned)).unwrap_or_else(|| {
            let output = String::from_utf8_lossy(&output);
            let words: Vec<&str> = output.split_whitespace().collect();
            if words.is_empty() { NO_MESSAGE.to_owned() } else { words.join(" ") }
        })
    }

    pub(super) fn crash(&mut self, message: String) -> ! {
        let exit = Exit::Panicked(message, Backtrace::force_capture().into());
        self.remove_process(exit, ExitStatus::Panicked)
    }
}
