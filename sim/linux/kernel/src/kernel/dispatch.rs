//! Routes each system call to its implementation. A call without one ends the run.
#![allow(
    clippy::many_single_char_names,
    reason = "the six arguments mean something else in each call"
)]

use std::ffi::c_long;

use super::io::{Buffers, Direction};
use super::{Failure, Outcome, Sys, errno, now_ns, unsupported};
use crate::raw::{Arg, Call};

impl Sys<'_> {
    /// Notes which call the thread is in.
    pub fn begin_call(&mut self, number: c_long) {
        self.is_free = false;
        let thread = self.thread();
        (thread.call, thread.call_ns) = (number, now_ns());
    }

    /// Serves any call but those that manage anonymous memory, or start or end a thread.
    pub fn serve(&mut self, call: Call) -> Outcome {
        let outcome = if let Some(outcome) = self.free(call) {
            self.is_free = true;
            outcome
        } else {
            let outcome = self
                .threads_and_polls(call)
                .or_else(|| self.transfers(call))
                .or_else(|| self.file_call(call))
                .or_else(|| self.socket_call(call))
                .or_else(|| self.family_call(call))
                .or_else(|| self.alarm_call(call))
                .or_else(|| self.segment_call(call))
                .or_else(|| self.semaphore_call(call))
                .or_else(|| self.pidfd_call(call))
                .or_else(|| self.aio_call(call))
                .or_else(|| self.legacy(call))
                .unwrap_or_else(|| unsupported::reject(call.number));
            self.count_poll(call.number, &outcome);
            outcome
        };
        if matches!(outcome, Err(Failure::Errno(libc::EPIPE))) && raises_sigpipe(call) {
            self.send_signal(self.process_id(), Some(self.me), libc::SIGPIPE)?;
        }
        outcome
    }

    /// Serves the calls that take no time and preempt nothing.
    fn free(&mut self, call: Call) -> Option<Outcome> {
        let [a, b, c, ..] = call.args;
        Some(match call.number {
            // Logging must not change a run.
            libc::SYS_clock_gettime => self.clock_gettime(a, b),
            libc::SYS_gettimeofday => self.gettimeofday(a),
            // Libraries make these calls under their global locks, which a killed thread would never release.
            libc::SYS_close => self.close(a.int()),
            libc::SYS_fcntl => self.fcntl(a.int(), b.int(), c),
            libc::SYS_ioctl => self.ioctl(a.int(), b, c),
            _ => {
                return self
                    .machine_call(call)
                    .or_else(|| self.credentials_call(call))
                    .or_else(|| self.cached_file_call(call))
                    .or_else(|| self.signals(call))
                    .or_else(|| self.attributes(call));
            }
        })
    }

    fn threads_and_polls(&mut self, call: Call) -> Option<Outcome> {
        let [a, b, c, d, e, _] = call.args;
        Some(match call.number {
            libc::SYS_futex => self.futex(call.args),
            libc::SYS_sched_yield => Ok(self.spin()),
            libc::SYS_nanosleep => self.clock_nanosleep(Arg::NULL, Arg::NULL, a, b),
            libc::SYS_clock_nanosleep => self.clock_nanosleep(a, b, c, d),
            libc::SYS_ppoll if [a, b, c, d] == [Arg::NULL; 4] => self.pause(),
            libc::SYS_rt_sigsuspend => self.mask_during_call(a).and_then(Sys::pause),
            libc::SYS_rt_sigtimedwait => self.sigtimedwait(a, b, c),
            libc::SYS_epoll_create1 => self.epoll_create(a.int()),
            libc::SYS_epoll_ctl => self.epoll_ctl(a.int(), b.int(), c.int(), d),
            libc::SYS_epoll_pwait => self
                .mask_during_call(e)
                .and_then(|sys| sys.epoll_wait(a.int(), b, c.int(), sys.after_ms(d.int()))),
            libc::SYS_epoll_pwait2 => self
                .after_timespec(d)
                .and_then(|until| self.mask_during_call(e)?.epoll_wait(a.int(), b, c.int(), until)),
            libc::SYS_ppoll => self
                .after_timespec(c)
                .and_then(|until| self.mask_during_call(d)?.poll(a, b.size(), until)),
            libc::SYS_eventfd2 => self.eventfd(a.int(), b.int()),
            libc::SYS_pipe2 => self.pipe(a, b.int()),
            libc::SYS_pselect6 => self.pselect(call.args),
            libc::SYS_timerfd_create => self.timerfd_create(a.int(), b.int()),
            libc::SYS_timerfd_settime => self.timerfd_settime(a.int(), b.int(), c, d),
            libc::SYS_timerfd_gettime => self.timerfd_gettime(a.int(), b),
            libc::SYS_signalfd4 if self.is_isolated() => self.signalfd(a.int(), [b, c], d.int()),
            libc::SYS_close_range if self.is_isolated() => {
                self.close_range([a, b].map(|it| it.int() as u32), c.int() as u32)
            }
            libc::SYS_dup => self.duplicate(a.int(), 0, 0),
            libc::SYS_dup3 => self.duplicate_to(a.int(), b.int(), c.int()),
            _ => return None,
        })
    }

    fn transfers(&mut self, call: Call) -> Option<Outcome> {
        let [a, b, c, d, ..] = call.args;
        let (fd, offset) = (a.int(), Some(d.size() as u64));
        Some(match call.number {
            libc::SYS_read => Buffers::one(b, c).and_then(|it| self.read(fd, &it, None)),
            libc::SYS_pread64 => Buffers::one(b, c).and_then(|it| self.read(fd, &it, offset)),
            libc::SYS_readv => {
                Buffers::many(b, c).and_then(|buffers| self.read(fd, &buffers, None))
            }
            libc::SYS_preadv => {
                Buffers::many(b, c).and_then(|buffers| self.read(fd, &buffers, offset))
            }
            libc::SYS_write => Buffers::one(b, c).and_then(|it| self.write(fd, &it, None)),
            libc::SYS_pwrite64 => Buffers::one(b, c).and_then(|it| self.write(fd, &it, offset)),
            libc::SYS_writev => {
                Buffers::many(b, c).and_then(|buffers| self.write(fd, &buffers, None))
            }
            libc::SYS_pwritev => {
                Buffers::many(b, c).and_then(|buffers| self.write(fd, &buffers, offset))
            }
            libc::SYS_preadv2 => self.transfer_with_flags(Direction::In, call.args),
            libc::SYS_pwritev2 => self.transfer_with_flags(Direction::Out, call.args),
            // Callers fall back to `read` and `write`.
            libc::SYS_splice => errno(libc::ENOSYS),
            _ => return None,
        })
    }

    /// Serves the older calls that only x86-64 has.
    #[cfg(target_arch = "x86_64")]
    fn legacy(&mut self, call: Call) -> Option<Outcome> {
        let [a, b, c, d, ..] = call.args;
        Some(match call.number {
            libc::SYS_getrlimit => self.prlimit(Arg::NULL, a.int() as u32, Arg::NULL, b),
            libc::SYS_setrlimit => self.prlimit(Arg::NULL, a.int() as u32, b, Arg::NULL),
            libc::SYS_time => self.time(a),
            libc::SYS_pause => self.pause(),
            libc::SYS_pipe => self.pipe(a, 0),
            libc::SYS_poll => self.poll(a, b.size(), self.after_ms(c.int())),
            libc::SYS_select => self.legacy_select(call.args),
            libc::SYS_dup2 if a.int() == b.int() => self.object(a.int()).map(|_| a.int() as usize),
            libc::SYS_dup2 => self.duplicate_to(a.int(), b.int(), 0),
            libc::SYS_signalfd if self.is_isolated() => self.signalfd(a.int(), [b, c], 0),
            libc::SYS_eventfd => self.eventfd(a.int(), 0),
            libc::SYS_epoll_create if a.int() <= 0 => errno(libc::EINVAL),
            libc::SYS_epoll_create => self.epoll_create(0),
            libc::SYS_epoll_wait => self.epoll_wait(a.int(), b, c.int(), self.after_ms(d.int())),
            _ => return self.legacy_file_call(call),
        })
    }

    #[cfg(not(target_arch = "x86_64"))]
    fn legacy(&mut self, _: Call) -> Option<Outcome> {
        None
    }
}

/// Returns whether a call that fails with EPIPE also raises SIGPIPE.
fn raises_sigpipe(Call { number, args: [_, _, c, d, ..] }: Call) -> bool {
    match number {
        libc::SYS_sendto | libc::SYS_sendmmsg => d.int() & libc::MSG_NOSIGNAL == 0,
        libc::SYS_sendmsg => c.int() & libc::MSG_NOSIGNAL == 0,
        _ => true,
    }
}
