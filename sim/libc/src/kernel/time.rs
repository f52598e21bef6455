//! The clocks of a process's host, and sleeping.

use super::scheduler::{Deadline, Wait};
use super::{HARNESS, Outcome, Sys, errno};
use crate::raw::Arg;

const SECOND: u64 = 1_000_000_000;

/// What the monotonic clock reads at the start of a run (ns). Programs subtract durations from it.
const UPTIME_NS: u64 = 1_000_000 * SECOND;

/// Reading a clock is free, so that logging does not change a run. A thread that does nothing else for this many
/// reads is spinning, and sleeps for [`SPIN_NS`].
const SPIN_READS: u32 = 1_000;
/// The time that passes in one round of a spin loop (ns).
const SPIN_NS: u64 = 50_000;

/// Reads a `timespec`.
pub(super) fn nanoseconds(time: Arg) -> Outcome<u64> {
    let libc::timespec { tv_sec, tv_nsec } = time.read()?;
    match (u64::try_from(tv_sec), u64::try_from(tv_nsec)) {
        (Ok(seconds), Ok(ns @ 0..SECOND)) => Ok(seconds.saturating_mul(SECOND).saturating_add(ns)),
        _ => errno(libc::EINVAL),
    }
}

fn is_wall(clock: Arg) -> bool {
    matches!(clock.int(), libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI)
}

impl Sys {
    /// Returns the deadline that is `ns` from now on the host's clock.
    pub(super) fn after(&self, ns: u64) -> Deadline {
        Deadline::Monotonic(self.clocks.monotonic(self.host()).saturating_add(ns))
    }

    /// Returns the deadline at which a clock reads `ns`. A later step of the wall clock does not move it.
    pub(super) fn when(&self, ns: u64, is_wall: bool) -> Deadline {
        self.after(ns.saturating_sub(self.reading(is_wall)))
    }

    fn reading(&self, is_wall: bool) -> u64 {
        let host = self.host();
        if is_wall { self.clocks.wall(host) } else { UPTIME_NS + self.clocks.monotonic(host) }
    }

    fn read_clock(&mut self, is_wall: bool) -> (i64, i64) {
        self.thread().clock_reads += 1;
        if self.thread().clock_reads >= SPIN_READS {
            self.thread().clock_reads = 0;
            self.spin();
        }
        let ns = self.reading(is_wall);
        ((ns / SECOND) as i64, (ns % SECOND) as i64)
    }

    /// Lets time pass for a thread that waits in a loop.
    pub(super) fn spin(&mut self) -> usize {
        if self.me != HARNESS {
            self.wait(Wait::Time, self.after(SPIN_NS));
        }
        0
    }

    pub(super) fn clock_gettime(&mut self, clock: Arg, time: Arg) -> Outcome {
        let (tv_sec, tv_nsec) = self.read_clock(is_wall(clock));
        time.write(libc::timespec { tv_sec, tv_nsec })?;
        Ok(0)
    }

    pub(super) fn gettimeofday(&mut self, time: Arg) -> Outcome {
        let (tv_sec, ns) = self.read_clock(true);
        time.write(libc::timeval { tv_sec, tv_usec: ns / 1000 })?;
        Ok(0)
    }

    pub(super) fn clock_nanosleep(&mut self, clock: Arg, flags: Arg, time: Arg) -> Outcome {
        let ns = nanoseconds(time)?;
        let is_absolute = flags.int() & libc::TIMER_ABSTIME != 0;
        let deadline = if is_absolute { self.when(ns, is_wall(clock)) } else { self.after(ns) };
        while self.wait(Wait::Time, deadline) {}
        Ok(0)
    }
}
