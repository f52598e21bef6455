//! Passes each system call to the kernel, and serves the kernel in return.

use std::fs::File;
use std::os::fd::AsRawFd;

use mettle_kernel::{
    Arg, Call, Event, Failure, Guest, Outcome, Sink, Sys, errno, escape, unsupported,
};

use super::{
    HARNESS, end_with_escape, enter, output, panic, scheduler, shared_statics, signal, threads,
    wakeups,
};
use crate::raw;

/// Serves a system call of `thread`. Returns its result, or a negated errno.
pub(super) fn call(thread: usize, call: Call) -> isize {
    let sys = &mut enter(thread);
    loop {
        panic::begin_call(sys, call.number);
        panic::track_panic(sys, call);
        let result = match serve(sys, call) {
            Ok(result) => Some(result as isize),
            Err(Failure::Errno(errno)) => Some(-errno as isize),
            Err(Failure::Escape(reason)) => {
                end_with_escape(sys, unsupported::with_name(call.number, &reason))
            }
            Err(Failure::Restart) => None,
        };
        scheduler::account(sys);
        if !signal::deliver(sys) || result.is_some() {
            return result.unwrap_or(-libc::EINTR as isize);
        }
    }
}

fn serve(sys: &mut Sys, call: Call) -> Outcome {
    let [a, b, c, ..] = call.args;
    match call.number {
        libc::SYS_exit => threads::exit_thread(sys, a.int()),
        libc::SYS_exit_group => threads::exit(sys, a.int()),
        libc::SYS_sched_yield if sys.me == HARNESS => return Ok(0),
        libc::SYS_write if shared_statics::wakes_ended_listener(sys, a.int(), c.size()) => {
            return Ok(c.size());
        }
        libc::SYS_futex => return wakeups::futex(sys, call),
        libc::SYS_dup => shared_statics::unshare_pair(sys, a.int())?,
        libc::SYS_fcntl if matches!(b.int(), libc::F_DUPFD | libc::F_DUPFD_CLOEXEC) => {
            shared_statics::unshare_pair(sys, a.int())?;
        }
        libc::SYS_rt_sigaction if b != Arg::NULL => {
            return sys.serve(call).inspect(|_| shared_statics::note_action(sys, a.int()));
        }
        _ if raw::starts_thread(call) => {
            return escape(
                "a thread that `pthread_create` did not start needs a node without `.single_process()`",
            );
        }
        _ if is_pause(call) && raw::is_called_from(std::process::exit as *const ()) => {
            return escape(
                "the exit code is lost, because `std::process::exit` admits only one caller",
            );
        }
        _ => {}
    }
    sys.serve(call)
}

fn is_pause(call: Call) -> bool {
    match call.number {
        #[cfg(target_arch = "x86_64")]
        libc::SYS_pause => true,
        libc::SYS_ppoll => call.args[..4] == [Arg::NULL; 4],
        _ => false,
    }
}

pub(super) struct InProcess;

impl Guest for InProcess {
    fn suspend(&self, sys: &mut Sys) {
        scheduler::suspend(sys);
    }

    fn forward(&self, call: Call) -> Outcome {
        let result = raw::forward(call);
        usize::try_from(result).or_else(|_| errno(-result as i32))
    }

    fn map(&self, call: Call, file: &File, is_writable: bool) -> Outcome {
        // A mapping outlives its process here, and a static could hand it to the next one.
        if is_writable {
            return escape("writes through a shared mapping would bypass the simulated disk");
        }
        // With a read-only descriptor, `mprotect` cannot make the mapping writable later.
        let read_only = File::open(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
        self.forward(call.with_mapped_file(read_only.as_raw_fd()))
    }

    fn print(&self, sys: &Sys, _: Sink, bytes: &[u8]) {
        output::print(sys.host(), String::from_utf8_lossy(bytes).into_owned());
    }

    fn report(&self, sys: &Sys, event: Event) {
        output::report(sys.host(), Ok(event));
    }

    fn before_raise(&self, sys: &mut Sys, signal: i32) -> Outcome<()> {
        // A handler could turn an abort into an ordinary exit.
        if signal == libc::SIGABRT {
            signal::die_of(sys, signal);
        }
        let process = sys.process_id();
        shared_statics::resolve_shared_handler(sys, process, signal).map_err(Failure::Escape)
    }
}
