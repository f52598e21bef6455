//! Panics and crashes of simulated threads.
//!
//! The program can replace the panic hook, so the hook only supplies the location. A panic is noticed when it starts
//! to unwind, or earlier if the program's hook makes a system call.

use std::backtrace::Backtrace;
use std::collections::BTreeMap;
use std::ffi::c_long;
use std::panic::PanicHookInfo;
use std::sync::{Mutex, MutexGuard};

use mettle_kernel::process::ThreadId;
use mettle_kernel::{Call, ExitStatus, Kernel, Sys};
use mettle_world::host::Host;

use super::threads::remove_process;
use super::{HARNESS, end, enter, escape_if_any, locked, now_ns, output};
use crate::outcome::{Escape, Exit};
use crate::raw;

/// Maximum number of system calls that the hook of a fatal panic may make.
const HOOK_CALLS_MAX: u32 = 10_000;
/// How much of a hook's output can stand in for the message, in bytes.
const OUTPUT_BYTES_MAX: usize = 1000;
/// After this time (ns), a hook counts as blocked.
const HOOK_NS: u64 = 1_000_000_000;
pub(crate) const NO_MESSAGE: &str = "a panic without a message";

/// A panic of a thread that is under way.
#[derive(Default)]
struct Panic {
    /// The message and location, if the simulator's hook has run.
    message: Option<String>,
    /// What the program's hook has written.
    output: Vec<u8>,
    calls: u32,
    /// When the hook made its first system call (ns).
    begun_ns: Option<u64>,
    is_unwinding: bool,
}

pub(crate) struct Panics {
    /// Whether a panic that the system catches may unwind, and how many have.
    pub(crate) unwinds: bool,
    pub(crate) caught: u64,
    active: BTreeMap<ThreadId, Panic>,
}

pub(crate) fn state() -> MutexGuard<'static, Panics> {
    static STATE: Mutex<Panics> =
        Mutex::new(Panics { unwinds: false, caught: 0, active: BTreeMap::new() });
    locked(&STATE)
}

pub(super) fn forget(thread: ThreadId) {
    state().active.remove(&thread);
}

/// Begins a system call, which shows whether an earlier panic is over.
pub(crate) fn begin_call(sys: &mut Sys, number: c_long) {
    sys.begin_call(number);
    if !std::thread::panicking() {
        forget(sys.me);
    }
}

/// Runs `work` in the kernel. If the caller is the simulator itself, ends the run with `problem` instead.
fn in_program<T>(problem: &str, work: impl FnOnce(&mut Sys) -> T) -> T {
    let thread = raw::simulated().filter(|thread| *thread != HARNESS);
    raw::forwarding(|| match thread {
        Some(thread) => work(&mut enter(thread)),
        None => {
            end(Err(Escape { backtrace: Some(Backtrace::force_capture()), ..Escape::new(problem) }))
        }
    })
}

pub(crate) fn describe(panic: &PanicHookInfo<'_>) -> String {
    let place =
        panic.location().map_or_else(String::new, |at| format!("; at {}:{}", at.file(), at.line()));
    format!("{}{place}", panic.payload_as_str().unwrap_or(NO_MESSAGE))
}

/// The panic hook. It returns, because a thread that ended here would keep the hook locked.
pub(crate) fn on_panic(panic: &PanicHookInfo<'_>) {
    let message = describe(panic);
    in_program(&format!("the simulator panicked: {message}"), |sys| {
        state().active.insert(sys.me, Panic { message: Some(message), ..Panic::default() });
    });
}

pub(super) fn may_unwind(is_caught: bool) -> bool {
    let Some(thread) = raw::simulated().filter(|thread| *thread != HARNESS && is_caught) else {
        return false;
    };
    raw::forwarding(|| {
        let sys = &mut enter(thread);
        // `resume_unwind` continues a panic that was already counted, or is control flow.
        if !raw::is_called_from(std::panic::resume_unwind as *const ()) {
            if !state().unwinds {
                return false;
            }
            count_caught(sys.host(), &panic_message(sys, None));
        }
        state().active.insert(sys.me, Panic { is_unwinding: true, ..Panic::default() });
        true
    })
}

pub(super) fn count_caught(host: Host, message: &str) {
    state().caught += 1;
    output::log(host, format!("caught a panic: {message}\n"));
}

pub(super) fn panicked(payload: Option<&str>) -> ! {
    in_program(&format!("the simulator panicked: {}", payload.unwrap_or(NO_MESSAGE)), |sys| {
        let message = panic_message(sys, payload);
        crash(sys, message)
    })
}

pub(super) fn crashed(cause: &str) -> ! {
    let problem =
        format!("the simulator crashed, perhaps on an invalid pointer in a system call: {cause}");
    in_program(&problem, |sys| {
        let message = format!("{cause} in thread {:?}", sys.thread().name);
        crash(sys, message)
    })
}

/// Fails if a hook on `host`, or on any host, keeps a panic from unwinding.
pub(super) fn check_blocked_hooks(kernel: &Kernel, host: Option<Host>) -> Result<(), Escape> {
    let is_blocked = |panic: &Panic| {
        !panic.is_unwinding && panic.begun_ns.is_some_and(|at_ns| at_ns + HOOK_NS <= now_ns())
    };
    let threads =
        kernel.threads.iter().filter(|(id, _)| state().active.get(id).is_some_and(is_blocked));
    let reason = "a thread has panicked and its hook does not return, so it is unknown whether the panic is caught";
    escape_if_any(kernel, threads.map(|(_, it)| it.process), host, reason)
}

/// Updates the thread's panic at the start of a system call.
pub(super) fn track_panic(sys: &mut Sys, Call { number, args: [_, bytes, len, ..], .. }: Call) {
    if sys.me == HARNESS || !std::thread::panicking() {
        return;
    }
    let mut state = state();
    let panic = state.active.entry(sys.me).or_default();
    panic.begun_ns.get_or_insert(now_ns());
    panic.calls = panic.calls.saturating_add(1);
    if number == libc::SYS_write && !panic.is_unwinding {
        // The call itself reports an invalid buffer.
        let _ = bytes
            .read_into(len.size().min(OUTPUT_BYTES_MAX - panic.output.len()), &mut panic.output);
    }
    if panic.calls > HOOK_CALLS_MAX {
        drop(state);
        finish_fatal_panic(sys);
    }
}

/// Returns whether the thread is in the hook of a panic that ends its process. No other thread may run then, or a
/// kill could hide the panic.
pub(super) fn has_fatal_panic(sys: &mut Sys) -> bool {
    std::thread::panicking()
        && !state().unwinds
        && sys.me != HARNESS
        && !state().active.get(&sys.me).is_some_and(|panic| panic.is_unwinding)
}

/// Ends the process if the thread has a fatal panic.
pub(super) fn finish_fatal_panic(sys: &mut Sys) {
    if has_fatal_panic(sys) {
        finish_panic(sys);
    }
}

/// Ends the process if the thread is panicking.
pub(super) fn finish_panic(sys: &mut Sys) {
    if std::thread::panicking() {
        let message = panic_message(sys, None);
        crash(sys, message);
    }
}

fn panic_message(sys: &mut Sys, payload: Option<&str>) -> String {
    let Panic { message, output, .. } = state().active.remove(&sys.me).unwrap_or_default();
    message.or(payload.map(str::to_owned)).unwrap_or_else(|| {
        let output = String::from_utf8_lossy(&output);
        let words: Vec<&str> = output.split_whitespace().collect();
        if words.is_empty() { NO_MESSAGE.to_owned() } else { words.join(" ") }
    })
}

pub(super) fn crash(sys: &mut Sys, message: String) -> ! {
    let exit = Exit::Panicked(message, Backtrace::force_capture().into());
    remove_process(sys, exit, ExitStatus::Panicked)
}
