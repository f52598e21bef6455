//! Makes `rdtsc` and `cpuid` trap in the supervisor's thread too, without breaking its own use of them.
//!
//! A switch between threads with different traps rewrites control registers, which is slow in a virtual machine. If the
//! supervisor meets a trap, a signal handler turns the traps off, and the instruction runs again.

use std::ffi::c_void;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use nix::errno::Errno;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

pub(crate) const ARCH_SET_CPUID: u64 = 0x1012;

static PREVIOUS: OnceLock<nix::Result<SigAction>> = OnceLock::new();

thread_local! {
    // It has no destructor and no lazy initialisation, so a signal handler may use it.
    static ARE_ON: AtomicBool = const { AtomicBool::new(false) };
}

/// Turns the calling thread's traps on. This is free if they are on already.
pub(crate) fn enable() {
    if !ARE_ON.with(|it| it.load(Relaxed)) && PREVIOUS.get_or_init(install).is_ok() {
        set(true);
    }
}

pub(crate) fn disable() {
    set(false);
}

fn set(are_on: bool) {
    let mode = if are_on { libc::PR_TSC_SIGSEGV } else { libc::PR_TSC_ENABLE };
    // SAFETY: Neither call takes a pointer. A failure only costs speed.
    unsafe {
        if libc::prctl(libc::PR_SET_TSC, i64::from(mode)) == 0 {
            libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, u64::from(!are_on));
        }
    }
    ARE_ON.with(|it| it.store(are_on, Relaxed));
}

fn install() -> nix::Result<SigAction> {
    let action =
        SigAction::new(SigHandler::SigAction(on_fault), SaFlags::SA_ONSTACK, SigSet::empty());
    // SAFETY: The handler only makes system calls, uses atomics and calls the previous handler.
    unsafe { sigaction(Signal::SIGSEGV, &action) }
}

extern "C" fn on_fault(signal: i32, info: *mut libc::siginfo_t, context: *mut c_void) {
    let (errno, mut mode) = (Errno::last_raw(), 0);
    // A new thread inherits the traps but not `ARE_ON`, so ask the kernel.
    // SAFETY: `mode` is valid for the write.
    unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) };
    if mode == libc::PR_TSC_SIGSEGV {
        // Any other fault happens again, and then takes the other branch.
        disable();
    } else if let Some(Ok(previous)) = PREVIOUS.get() {
        match previous.handler() {
            SigHandler::SigAction(handler) => handler(signal, info, context),
            SigHandler::Handler(handler) => handler(signal),
            // SAFETY: The action has no handler.
            _ => drop(unsafe { sigaction(Signal::SIGSEGV, previous) }),
        }
    }
    Errno::set_raw(errno);
}
