//! Lets time pass in a loop of calls that find nothing to do.
//!
//! Each call takes a microsecond of simulated time, and many more of real time. So a thread that keeps polling sleeps
//! between its calls, until any object of its host has an event.

use std::ffi::c_long;

use super::scheduler::{CALL_NS, Wait};
use super::{Failure, Outcome, Sys, now_ns};

/// This many empty calls in a row take no extra time.
const PROMPT_POLLS: u32 = 64;
/// The longest sleep after one (ns).
const SLEEP_NS_MAX: u64 = 250_000;

fn is_empty(number: c_long, outcome: &Outcome) -> bool {
    match (number, outcome) {
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_poll | libc::SYS_select | libc::SYS_epoll_wait, Ok(0)) => true,
        (
            libc::SYS_ppoll
            | libc::SYS_pselect6
            | libc::SYS_epoll_pwait
            | libc::SYS_epoll_pwait2
            | libc::SYS_wait4,
            Ok(0),
        )
        | (
            libc::SYS_accept
            | libc::SYS_accept4
            | libc::SYS_read
            | libc::SYS_readv
            | libc::SYS_recvfrom
            | libc::SYS_recvmmsg
            | libc::SYS_recvmsg,
            Err(Failure::Errno(libc::EAGAIN)),
        ) => true,
        _ => false,
    }
}

impl Sys<'_> {
    /// Follows a call that takes time.
    pub(super) fn count_poll(&mut self, number: c_long, outcome: &Outcome) {
        let thread = self.thread();
        let is_idle = is_empty(number, outcome) && thread.call_ns == now_ns();
        thread.empty_polls = if is_idle { thread.empty_polls.saturating_add(1) } else { 0 };
        if let extra @ 1.. = thread.empty_polls.saturating_sub(PROMPT_POLLS) {
            let deadline = self.after(SLEEP_NS_MAX.min(CALL_NS * u64::from(extra)));
            // A signal only ends the sleep early.
            let _ = self.wait_or_interrupt(Wait::AnyObject, deadline);
        }
    }
}
