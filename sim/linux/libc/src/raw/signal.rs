//! Calls the program's handler of a simulated signal.

use std::cell::Cell;
use std::ffi::c_int;
use std::mem::ManuallyDrop;

use mettle_kernel::signal::SignalInfo;

use super::image::{Changes, Watch};
use super::{Arg, IS_FORWARDING, fault, trap};

thread_local! {
    /// Without a destructor, so that it is valid during the last system call of a thread.
    static WATCH: Cell<Option<ManuallyDrop<Box<Watch>>>> = const { Cell::new(None) };
}

/// Runs a handler as simulated code. If `is_watched`, returns what it has changed in statics.
pub(crate) fn run_handler(handler: Arg, info: SignalInfo, is_watched: bool) -> Option<Changes> {
    let was_forwarding = IS_FORWARDING.replace(false);
    resume_watch(is_watched.then(Box::default));
    // SAFETY: the program gave this address to `sigaction`. A handler with one parameter ignores the other two.
    unsafe {
        let mut info = std::mem::transmute::<SignalInfo, libc::siginfo_t>(info);
        let mut context: libc::ucontext_t = std::mem::zeroed();
        let handler = std::mem::transmute::<usize, trap::Handler>(handler.size());
        handler(info.si_signo, &raw mut info, (&raw mut context).cast());
    }
    IS_FORWARDING.set(was_forwarding);
    suspend_watch().map(|watch| watch.changes)
}

/// Stops attributing changes to the handler, because the simulator and other threads are about to run.
pub(super) fn suspend_watch() -> Option<Box<Watch>> {
    let mut watch = ManuallyDrop::into_inner(WATCH.replace(None)?);
    watch.suspend();
    Some(watch)
}

pub(super) fn resume_watch(watch: Option<Box<Watch>>) {
    if let Some(mut watch) = watch {
        watch.resume();
        WATCH.set(Some(ManuallyDrop::new(watch)));
    }
}

/// Returns the handler that the real process has for a signal, and its flags. The simulator's own do not count.
pub(crate) fn real_handler(signal: c_int) -> Option<(Arg, c_int)> {
    // SAFETY: an all-zero `sigaction` is valid, and the call only reads the disposition.
    let action = unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal, std::ptr::null(), &raw mut action);
        action
    };
    let is_own = [libc::SIGSYS, fault::SAMPLE].contains(&signal)
        || fault::CRASHES.iter().any(|(own, _)| *own == signal);
    // SAFETY: the real kernel would call this address for the signal.
    (action.sa_sigaction > libc::SIG_IGN && !is_own)
        .then(|| (unsafe { Arg::handler(action.sa_sigaction) }, action.sa_flags))
}
