//! Timers, and the descriptors through which they are read. They follow the faults of their host's clock.

use mettle_world::host::Host;

use super::alarm::Alarm;
use super::descriptor::{CREATION_FLAGS, DescriptorKind, ObjectId};
use super::io::Buffers;
use super::poll::{READABLE, Readiness};
use super::time::{Clock, TICK_NS, nanoseconds, timespec};
use super::{Kernel, Outcome, Sys, errno, escape, now_ns};
use crate::raw::Arg;

#[derive(Clone, Copy)]
pub(super) struct Timer {
    host: Host,
    /// One of the `CLOCK_` constants.
    clock: i32,
    /// The signal that it sends, if it has no descriptor.
    pub(super) alarm: Option<Alarm>,
    /// The clock of a process or a thread, if it measures CPU time.
    pub(super) cpu: Option<Clock>,
    /// Whether `due_ns` is on the wall clock. A relative timer ignores the steps of that clock.
    is_wall: bool,
    /// The clock's reading at the first expiry that has not been read (ns).
    pub(super) due_ns: Option<u64>,
    interval_ns: u64,
}

impl Timer {
    /// Creates a timer that is not set.
    pub(super) fn new(host: Host, clock: i32) -> Outcome<Timer> {
        use libc::{
            CLOCK_BOOTTIME, CLOCK_BOOTTIME_ALARM, CLOCK_MONOTONIC, CLOCK_REALTIME,
            CLOCK_REALTIME_ALARM,
        };
        let clock = match clock {
            CLOCK_REALTIME | CLOCK_REALTIME_ALARM => CLOCK_REALTIME,
            CLOCK_BOOTTIME | CLOCK_BOOTTIME_ALARM => CLOCK_BOOTTIME,
            CLOCK_MONOTONIC => CLOCK_MONOTONIC,
            _ => return errno(libc::EINVAL),
        };
        Ok(Timer {
            host,
            clock,
            alarm: None,
            cpu: None,
            is_wall: false,
            due_ns: None,
            interval_ns: 0,
        })
    }

    /// Returns the number of expiries when the clock reads `ns`, and its reading at the next.
    pub(super) fn expiries(&self, ns: u64) -> (u64, Option<u64>) {
        match (self.due_ns.and_then(|due_ns| ns.checked_sub(due_ns)), self.interval_ns) {
            (None, _) => (0, self.due_ns),
            (Some(_), 0) => (1, None),
            (Some(late_ns), every_ns) => {
                (1 + late_ns / every_ns, Some(ns.saturating_add(every_ns - late_ns % every_ns)))
            }
        }
    }
}

impl Kernel {
    /// Returns the reading of a timer's clock (ns).
    fn timer_reading(&self, timer: &Timer) -> u64 {
        match timer.cpu {
            Some(Clock::Process(id)) => self.cpu_ns(id),
            Some(Clock::Thread(id)) => self.threads.get(&id).map_or(0, |thread| thread.cpu_ns),
            _ => self.reading_on(timer.host, timer.is_wall),
        }
    }

    pub(super) fn timer_readiness(&self, timer: &Timer) -> Readiness {
        match timer.due_ns.map(|ns| ns.saturating_sub(self.timer_reading(timer))) {
            None => Readiness::of(0),
            Some(0) => Readiness::of(READABLE),
            // A host has one CPU, so the timer cannot expire sooner. Linux too looks at it only once a tick.
            Some(ns) if timer.cpu.is_some() => Readiness {
                next_ns: Some(now_ns().saturating_add(ns.max(TICK_NS))),
                ..Readiness::of(0)
            },
            Some(ns) => {
                let at_ns = self
                    .clocks
                    .true_time_of(timer.host, self.clocks.monotonic(timer.host).saturating_add(ns));
                Readiness { next_ns: Some(at_ns.max(now_ns() + 1)), ..Readiness::of(0) }
            }
        }
    }

    /// Returns a timer, and the reading of its clock (ns).
    pub(super) fn timer(&mut self, id: ObjectId) -> Outcome<(Timer, u64)> {
        let DescriptorKind::Timer(timer) = self.get(id)?.kind else { return errno(libc::EINVAL) };
        Ok((timer, self.timer_reading(&timer)))
    }

    /// Returns a timer's interval, and the time until it next expires or 0 (ns).
    pub(super) fn timer_setting(&mut self, id: ObjectId) -> Outcome<[u64; 2]> {
        let (timer, ns) = self.timer(id)?;
        Ok([timer.interval_ns, timer.expiries(ns).1.map_or(0, |due_ns| due_ns - ns)])
    }

    /// Sets a timer's interval and its first expiry (ns). An expiry of 0 stops it.
    pub(super) fn set_timer(
        &mut self,
        id: ObjectId,
        [interval_ns, ns]: [u64; 2],
        is_absolute: bool,
    ) -> Outcome {
        let (timer, _) = self.timer(id)?;
        let (is_wall, monotonic_ns) = (
            timer.clock == libc::CLOCK_REALTIME && is_absolute,
            self.timer_reading(&Timer { is_wall: false, ..timer }),
        );
        let due_ns = (ns > 0).then(|| match (is_absolute, timer.clock) {
            (false, _) => monotonic_ns.saturating_add(ns),
            (true, libc::CLOCK_BOOTTIME) => {
                ns.saturating_sub(self.uptime_ns(timer.host) - monotonic_ns)
            }
            (true, _) => ns,
        });
        let object = self.get(id)?;
        (object.kind, object.ready) =
            (DescriptorKind::Timer(Timer { is_wall, due_ns, interval_ns, ..timer }), 0);
        self.refresh(id);
        Ok(0)
    }

    /// Stores a timer's setting as an `itimerspec`.
    pub(super) fn write_timer_setting(&mut self, id: ObjectId, setting: Arg) -> Outcome {
        for (index, ns) in self.timer_setting(id)?.into_iter().enumerate() {
            setting.at::<libc::timespec>(index).write(timespec(ns))?;
        }
        Ok(0)
    }

    /// Sets a timer from the `itimerspec` at `new`, and stores the previous one at `old` unless that is null.
    pub(super) fn exchange_timer_setting(
        &mut self,
        id: ObjectId,
        is_absolute: bool,
        [new, old]: [Arg; 2],
    ) -> Outcome {
        let setting = [nanoseconds(new)?, nanoseconds(new.at::<libc::timespec>(1))?];
        if old != Arg::NULL {
            self.write_timer_setting(id, old)?;
        }
        self.set_timer(id, setting, is_absolute)
    }

    pub(super) fn read_timer(&mut self, id: ObjectId, buffers: &Buffers) -> Outcome {
        let (timer, ns) = self.timer(id)?;
        match timer.expiries(ns) {
            _ if buffers.len() < size_of::<u64>() => errno(libc::EINVAL),
            (0, _) => errno(libc::EAGAIN),
            (count, due_ns) => {
                self.get(id)?.kind = DescriptorKind::Timer(Timer { due_ns, ..timer });
                buffers.scatter(&count.to_ne_bytes())
            }
        }
    }
}

impl Sys<'_> {
    pub(super) fn timerfd_create(&mut self, clock: i32, flags: i32) -> Outcome {
        if flags & !CREATION_FLAGS != 0 {
            return errno(libc::EINVAL);
        }
        let timer = Timer::new(self.host(), clock)?;
        let fd = self.add(DescriptorKind::Timer(timer), libc::O_RDWR | flags)?;
        let id = self.object(fd as i32)?;
        self.timers.insert(id);
        Ok(fd)
    }

    pub(super) fn timerfd_gettime(&mut self, fd: i32, setting: Arg) -> Outcome {
        let id = self.object(fd)?;
        self.write_timer_setting(id, setting)
    }

    pub(super) fn timerfd_settime(&mut self, fd: i32, flags: i32, new: Arg, old: Arg) -> Outcome {
        let (id, is_absolute) = (self.object(fd)?, flags & libc::TFD_TIMER_ABSTIME != 0);
        let is_wall = self.timer(id)?.0.clock == libc::CLOCK_REALTIME && is_absolute;
        match flags & !libc::TFD_TIMER_ABSTIME {
            libc::TFD_TIMER_CANCEL_ON_SET if is_wall => {
                escape("TFD_TIMER_CANCEL_ON_SET is not simulated")
            }
            0 | libc::TFD_TIMER_CANCEL_ON_SET => {
                self.exchange_timer_setting(id, is_absolute, [new, old])
            }
            _ => errno(libc::EINVAL),
        }
    }
}
