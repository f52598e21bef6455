//! Runs signal handlers at the end of a system call, as ordinary functions.

use mettle_kernel::signal::{Delivery, MANAGER, name};
use mettle_kernel::{ExitStatus, Kernel, Sys};
use mettle_world::host::Host;

use super::{end_with_escape, panic, shared_statics, threads, traced};
use crate::outcome::{ABORTED, Exit};
use crate::raw;

/// Sends a signal from outside to the process on `host`. Returns whether there is one, or the reason for an escape.
pub(crate) fn send(kernel: &mut Kernel, host: Host, signal: i32) -> Result<bool, String> {
    let Some(process) = kernel.running_on(host) else { return Ok(false) };
    if !traced::contains(process) {
        shared_statics::resolve_shared_handler(kernel, process, signal)?;
    }
    kernel.signal_process(process, signal)?;
    shared_statics::expect_exit(process, signal);
    Ok(true)
}

/// Acts on the signals that the thread does not block. Returns whether all their handlers have SA_RESTART.
pub(super) fn deliver(sys: &mut Sys) -> bool {
    let (mut restarts, mut saved_mask) = (true, sys.take_saved_mask());
    loop {
        let (action, info, mask) = match sys.next_delivery(&mut saved_mask) {
            None => return restarts,
            Some(Delivery::Fatal(signal)) => die_of(sys, signal),
            Some(Delivery::Handler(action, info, mask)) => (action, info, mask),
        };
        let [signal, _, _, _, sender, ..] = info;
        restarts &= action.flags & libc::SA_RESTART != 0;
        if let Some(changes) =
            sys.unlocked(|| raw::run_handler(action.handler, info, sender == MANAGER))
            && let Err(reason) = shared_statics::check_changed_statics(sys, signal, action, changes)
        {
            end_with_escape(sys, reason);
        }
        sys.restore_mask(mask);
    }
}

pub(super) fn die_of(sys: &mut Sys, signal: i32) -> ! {
    panic::finish_panic(sys);
    if signal == libc::SIGABRT {
        panic::crash(sys, ABORTED.to_owned());
    }
    if let Some((_, cause)) = raw::CRASHES.iter().find(|(crash, _)| *crash == signal) {
        panic::crash(sys, (*cause).to_owned());
    }
    let exit = Exit::Ended(format!("terminated by {}", name(signal)));
    threads::remove_process(sys, exit, ExitStatus::Signal(signal))
}
