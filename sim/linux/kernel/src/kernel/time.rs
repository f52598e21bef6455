//! The clocks of a process's host, and sleeping.

use mettle_world::host::Host;

use super::process::{ProcessId, ThreadId};
use super::scheduler::{Deadline, Wait};
use super::{Kernel, Outcome, Sys, errno, escape, now_ns};
use crate::raw::{Arg, zeroed};

pub(super) const SECOND: u64 = 1_000_000_000;

/// What the monotonic clock reads at the start of a run (ns). Programs subtract durations from it.
const UPTIME_NS: u64 = 1_000_000 * SECOND;
/// What it reads when the first process starts after a power loss (ns).
const BOOT_NS: u64 = 10 * SECOND;
/// The unit of `times` and of `/proc` (ns).
pub(super) const TICK_NS: u64 = SECOND / 100;

/// Some calls take no time, such as reading a clock. A thread that makes this many in a row is spinning, and sleeps
/// for [`SPIN_NS`].
const SPIN_CALLS: u32 = 1_000;
/// The time that passes in one round of a spin loop (ns).
const SPIN_NS: u64 = 50_000;

/// A thread that keeps sleeping for less than this is polling, like Go's monitor thread (ns).
const SHORT_SLEEP_NS: u64 = 100_000;
/// This many short sleeps in a row end on time.
const PROMPT_SLEEPS: u32 = 8;
/// Later ones overrun by up to this, as with a timer interrupt of 100 Hz (ns).
const OVERRUN_NS_MAX: u64 = 10_000_000;

/// Reads a `timespec`.
pub(super) fn nanoseconds(time: Arg) -> Outcome<u64> {
    let libc::timespec { tv_sec, tv_nsec } = time.read()?;
    match (u64::try_from(tv_sec), u64::try_from(tv_nsec)) {
        (Ok(seconds), Ok(ns @ 0..SECOND)) => Ok(seconds.saturating_mul(SECOND).saturating_add(ns)),
        _ => errno(libc::EINVAL),
    }
}

pub(super) fn timespec(ns: u64) -> libc::timespec {
    libc::timespec { tv_sec: (ns / SECOND) as i64, tv_nsec: (ns % SECOND) as i64 }
}

pub(super) fn timeval(ns: u64) -> libc::timeval {
    libc::timeval { tv_sec: (ns / SECOND) as i64, tv_usec: (ns % SECOND / 1000) as i64 }
}

#[derive(Clone, Copy)]
pub(super) enum Clock {
    Wall,
    Monotonic,
    /// The monotonic clock, and the time for which the host was suspended.
    Boot,
    Process(ProcessId),
    Thread(ThreadId),
}

impl Kernel {
    pub(super) fn reading_on(&self, host: Host, is_wall: bool) -> u64 {
        if is_wall {
            return self.clocks.wall(host).saturating_add_signed(self.date_offset_ns);
        }
        self.since_boot(host, 0, self.clocks.monotonic(host))
    }

    /// Returns the reading of `CLOCK_BOOTTIME` (ns).
    pub(super) fn uptime_ns(&self, host: Host) -> u64 {
        self.since_boot(host, 1, self.with_suspensions(host))
    }

    pub(super) fn with_suspensions(&self, host: Host) -> u64 {
        now_ns().saturating_add_signed(self.clocks.monotonic_error_ns(host))
    }

    fn since_boot(&self, host: Host, clock: usize, ns: u64) -> u64 {
        match self.machines.get(&host).and_then(super::machine::Machine::rebooted_ns) {
            Some(rebooted_ns) => BOOT_NS + ns.saturating_sub(rebooted_ns[clock]),
            None => UPTIME_NS + ns,
        }
    }

    /// A thread uses the CPU only in its system calls, and while it spins.
    pub(super) fn cpu_ns(&self, process: ProcessId) -> u64 {
        let threads = self.threads.values().filter(|it| it.process == process);
        self.processes[process].ended_cpu_ns + threads.map(|it| it.cpu_ns).sum::<u64>()
    }
}

impl Sys<'_> {
    /// Returns the deadline that is `ns` from now on the host's clock.
    pub fn after(&self, ns: u64) -> Deadline {
        Deadline::Monotonic(self.clocks.monotonic(self.host()).saturating_add(ns))
    }

    /// Returns the deadline at which a clock reads `ns`.
    pub(super) fn when(&self, ns: u64, is_wall: bool) -> Deadline {
        if is_wall {
            Deadline::Wall(ns)
        } else {
            self.after(ns.saturating_sub(self.reading(false)))
        }
    }

    pub fn reading(&self, is_wall: bool) -> u64 {
        self.reading_on(self.host(), is_wall)
    }

    pub(super) fn uptime_seconds(&self) -> i64 {
        (self.uptime_ns(self.host()) / SECOND) as i64
    }

    pub(super) fn clock(&self, id: i32) -> Outcome<Clock> {
        // A negative id has a complemented process or thread id above three bits, of which this one means a thread.
        const OF_THREAD: i32 = 4;
        let owner = !(id >> 3);
        match id {
            libc::CLOCK_REALTIME
            | libc::CLOCK_REALTIME_COARSE
            | libc::CLOCK_REALTIME_ALARM
            | libc::CLOCK_TAI => Ok(Clock::Wall),
            libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_MONOTONIC_RAW => {
                Ok(Clock::Monotonic)
            }
            libc::CLOCK_BOOTTIME | libc::CLOCK_BOOTTIME_ALARM => Ok(Clock::Boot),
            libc::CLOCK_PROCESS_CPUTIME_ID => Ok(Clock::Process(self.process_id())),
            libc::CLOCK_THREAD_CPUTIME_ID => Ok(Clock::Thread(self.me)),
            id @ ..0 if id & OF_THREAD == 0 => {
                self.by_pid(owner).map(Clock::Process).or(errno(libc::EINVAL))
            }
            ..0 if owner == 0 => Ok(Clock::Thread(self.me)),
            ..0 => {
                let mut own = self.threads.iter().filter(|(_, it)| it.process == self.process_id());
                let found = own
                    .find(|(_, thread)| [thread.tid, thread.real_id].contains(&(owner as usize)));
                found.map_or_else(|| errno(libc::EINVAL), |(id, _)| Ok(Clock::Thread(*id)))
            }
            _ => errno(libc::EINVAL),
        }
    }

    fn read_clock(&self, clock: Clock) -> u64 {
        match clock {
            Clock::Wall => self.reading(true),
            Clock::Monotonic => self.reading(false),
            Clock::Boot => self.uptime_ns(self.host()),
            Clock::Thread(id) => self.threads[&id].cpu_ns,
            Clock::Process(id) => self.cpu_ns(id),
        }
    }

    pub(super) fn clock_getres(&self, clock: Arg, resolution: Arg) -> Outcome {
        self.clock(clock.int())?;
        if resolution != Arg::NULL {
            resolution.write(timespec(1))?;
        }
        Ok(0)
    }

    pub(super) fn times(&self, buffer: Arg) -> Outcome {
        if buffer != Arg::NULL {
            buffer.write([self.cpu_ns(self.process_id()) / TICK_NS, 0, 0, 0])?;
        }
        Ok((self.reading(false) / TICK_NS) as usize)
    }

    pub fn count_free_call(&mut self) {
        let thread = self.thread();
        thread.free_calls += 1;
        if thread.free_calls >= SPIN_CALLS {
            thread.free_calls = 0;
            self.spin();
        }
    }

    /// Lets time pass for a thread that waits in a loop.
    pub(super) fn spin(&mut self) -> usize {
        self.thread().cpu_ns += SPIN_NS;
        self.wait(Wait::Time, self.after(SPIN_NS));
        0
    }

    pub(super) fn clock_gettime(&mut self, clock: Arg, time: Arg) -> Outcome {
        time.write(timespec(self.read_clock(self.clock(clock.int())?)))?;
        Ok(0)
    }

    pub(super) fn gettimeofday(&mut self, time: Arg) -> Outcome {
        if time != Arg::NULL {
            time.write(timeval(self.reading(true)))?;
        }
        Ok(0)
    }

    #[cfg(target_arch = "x86_64")]
    pub(super) fn time(&mut self, place: Arg) -> Outcome {
        let seconds = self.reading(true) / SECOND;
        if place != Arg::NULL {
            place.write(seconds)?;
        }
        Ok(seconds as usize)
    }

    pub(super) fn getrusage(&mut self, who: i32, buffer: Arg) -> Outcome {
        let mut usage: libc::rusage = zeroed();
        usage.ru_utime = timeval(match who {
            libc::RUSAGE_SELF => self.cpu_ns(self.process_id()),
            libc::RUSAGE_THREAD => self.thread().cpu_ns,
            libc::RUSAGE_CHILDREN => 0,
            _ => return errno(libc::EINVAL),
        });
        buffer.write(usage)?;
        Ok(0)
    }

    /// Draws how much longer a sleep of `ns` lasts. The limit doubles in each round, since a traced call is expensive.
    fn draw_overrun(&mut self, ns: u64) -> u64 {
        if SHORT_SLEEP_NS <= ns || !self.is_isolated() {
            return 0;
        }
        let (process, earlier) = (self.process_id(), self.thread().short_sleeps);
        self.thread().short_sleeps = earlier.saturating_add(1);
        let Some(round) = earlier.checked_sub(PROMPT_SLEEPS) else { return 0 };
        self.schedule(process).below(OVERRUN_NS_MAX.min(SHORT_SLEEP_NS << round.min(20)))
    }

    pub(super) fn clock_nanosleep(
        &mut self,
        clock: Arg,
        flags: Arg,
        time: Arg,
        remainder: Arg,
    ) -> Outcome {
        let clock = self.clock(clock.int())?;
        if matches!(clock, Clock::Process(_) | Clock::Thread(_)) {
            return escape("sleeping on a CPU clock is not simulated");
        }
        let (ns, begun_ns) = (nanoseconds(time)?, self.reading(false));
        let is_absolute = flags.int() & libc::TIMER_ABSTIME != 0;
        let deadline = if is_absolute && matches!(clock, Clock::Wall) {
            Deadline::Wall(ns)
        } else if is_absolute {
            self.after(ns.saturating_sub(self.read_clock(clock)))
        } else {
            let overrun_ns = self.draw_overrun(ns);
            self.after(ns.saturating_add(overrun_ns))
        };
        loop {
            let waited = self.wait_or_interrupt(Wait::Time, deadline);
            if waited.is_err() && !is_absolute && remainder != Arg::NULL {
                remainder.write(timespec(
                    begun_ns.saturating_add(ns).saturating_sub(self.reading(false)),
                ))?;
            }
            if !waited? {
                return Ok(0);
            }
        }
    }
}
