//! The boundary to the real kernel and to libc. All of the crate's `unsafe` code is in this module.
//!
//! A thread is in one of three modes. An ordinary thread has no filter. A *simulated* thread has the filter and an id,
//! and the simulated kernel serves its calls. While that kernel runs, the thread is *forwarding*: the calls that the
//! simulator itself makes go to the real kernel.
//!
//! **Why blocking in a signal handler is sound.** SIGSYS is synchronous: it arrives only at a system call, where the
//! caller expects the thread to block and memory to change. The handler allocates, so it must not interrupt the
//! allocator. The filter therefore passes the calls that an allocator makes.
#![allow(unsafe_code, reason = "this module exists to contain it")]

mod clone;
mod fault;
mod filter;
mod gate;
mod image;
pub(crate) mod message;
#[cfg(target_arch = "x86_64")]
mod park;
mod signal;
mod stack;
mod symbols;
mod trap;
mod unwind;

use std::cell::Cell;

pub(crate) use clone::starts_thread;
pub(crate) use fault::{CRASHES, sample_running_thread, set_running};
pub(crate) use gate::{
    Baton, die, forward, is_alive, is_nonblocking_pair, kill_process_after, real_thread_id,
    reserve, write_to_stderr,
};
pub use gate::{exit_now, fix_addresses};
pub(crate) use image::Changes;
use mettle_kernel::{Arg, Call};
#[cfg(target_arch = "x86_64")]
pub(crate) use park::{check_revival, fork};
pub(crate) use signal::{real_handler, run_handler};
pub(crate) use unwind::is_called_from;
#[cfg(target_arch = "x86_64")]
pub(crate) use unwind::{backtrace_of, panic_text};

/// The stack size of a process's main thread, as on Linux.
pub(crate) const MAIN_STACK_BYTES: usize = 8 << 20;

thread_local! {
    // Neither has a destructor, so both are valid during the last system call of a thread.
    static THREAD: Cell<Option<usize>> = const { Cell::new(None) };
    static IS_FORWARDING: Cell<bool> = const { Cell::new(false) };
}

/// The simulated kernel, as the boundary sees it. `thread` is the caller's id, and an error is an errno.
pub(crate) struct Handlers {
    /// Serves a system call. Returns its result, or a negated errno.
    pub(crate) call: fn(thread: usize, call: Call) -> isize,
    /// Registers a new thread. `start` creates it.
    pub(crate) create: fn(thread: usize, start: &mut Start<'_>) -> Result<(), i32>,
    /// Waits until the thread with this `pthread_t` has ended.
    pub(crate) join: fn(thread: usize, handle: libc::pthread_t),
    /// Returns the numeric address for a host name, or for an address.
    pub(crate) resolve: fn(name: &str) -> Option<String>,
    /// Called when a new thread first runs.
    pub(crate) started: fn(thread: usize),
    /// Returns the `gettid` of the thread with this `pthread_t`, unless it has ended.
    pub(crate) id_of: fn(handle: libc::pthread_t) -> Option<usize>,
    pub(crate) panics: PanicHandlers,
    /// Ends the caller's process after a crash.
    pub(crate) crashed: fn(cause: &str) -> !,
    /// Ends the run with the stack of a thread that spins.
    pub(crate) sampled: fn(thread: usize) -> !,
}

pub(crate) struct PanicHandlers {
    /// Returns whether the caller's panic may unwind.
    pub(crate) may_unwind: fn(is_caught: bool) -> bool,
    /// Ends the caller's process after a panic.
    pub(crate) panicked: fn(message: Option<&str>) -> !,
}

/// Creates a real thread with the given id, which waits for its baton. Returns its handle and its real id.
pub(crate) type Start<'a> =
    dyn FnMut(usize, &'static Baton) -> Result<(libc::pthread_t, usize), i32> + 'a;

static HANDLERS: std::sync::OnceLock<Handlers> = std::sync::OnceLock::new();

/// Is set in an isolated process, which has no world of its own.
static ISOLATED: std::sync::OnceLock<PanicHandlers> = std::sync::OnceLock::new();

/// Makes all threads of this process report their panics, and their stacks on request.
pub(crate) fn isolate(handlers: PanicHandlers) -> std::io::Result<()> {
    ISOLATED.get_or_init(|| handlers);
    // Every thread then counts as one of `std::thread`.
    unwind::set_thread_main(0);
    message::install()
}

fn handlers() -> &'static Handlers {
    HANDLERS.get().expect("the handlers are set before any thread is simulated")
}

/// Makes the calling thread simulated thread 0. Every thread that it creates is simulated too.
pub(crate) fn enter(handlers: Handlers) -> std::io::Result<()> {
    HANDLERS.get_or_init(|| handlers);
    symbols::keep();
    gate::prepare();
    trap::install()?;
    fault::install()?;
    set_running();
    THREAD.set(Some(0));
    filter::Program::new().install().inspect_err(|_| THREAD.set(None))
}

/// Returns the id of the calling thread, if it is simulated and not forwarding.
pub(crate) fn simulated() -> Option<usize> {
    THREAD.get().filter(|_| !IS_FORWARDING.get())
}

/// Returns the id of the calling thread, if it belongs to the world.
#[cfg(target_arch = "x86_64")]
pub(crate) fn thread_id() -> Option<usize> {
    THREAD.get()
}

/// Returns whether the calling thread belongs to the world, in either mode.
pub(crate) fn is_in_world() -> bool {
    THREAD.get().is_some()
}

/// Runs `work` with the calling thread's system calls going to the real kernel.
pub(crate) fn forwarding<T>(work: impl FnOnce() -> T) -> T {
    let before = IS_FORWARDING.replace(true);
    let result = work();
    IS_FORWARDING.set(before);
    result
}
