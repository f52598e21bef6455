//! Timers that are read through a descriptor. They follow the faults of their host's clock.

use mettle_world::host::Host;

use super::descriptor::{CREATION_FLAGS, Kind, ObjectId};
use super::io::Buffers;
use super::poll::{READABLE, Readiness};
use super::time::{nanoseconds, timespec};
use super::{Kernel, Outcome, Sys, errno, escape, now_ns};
use crate::raw::Arg;

#[derive(Clone, Copy)]
pub(super) struct Timer {
    host: Host,
    is_realtime: bool,
    /// Whether `due_ns` is on the wall clock. A relative timer ignores the steps of that clock.
    is_wall: bool,
    /// The clock's reading at the first expiry that has not been read (ns).
    due_ns: Option<u64>,
    interval_ns: u64,
}

impl Timer {
    /// Returns the number of expiries when the clock reads `ns`, and its reading at the next.
    fn expiries(&self, ns: u64) -> (u64, Option<u64>) {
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
    pub(super) fn timer_readiness(&self, timer: &Timer) -> Readiness {
        match timer.due_ns.map(|ns| ns.saturating_sub(self.reading_on(timer.host, timer.is_wall))) {
            None => Readiness::of(0),
            Some(0) => Readiness::of(READABLE),
            Some(ns) => {
                let at_ns = self
                    .clocks
                    .true_time_of(timer.host, self.clocks.monotonic(timer.host).saturating_add(ns));
                Readiness { next_ns: Some(at_ns.max(now_ns() + 1)), ..Readiness::of(0) }
            }
        }
    }

    /// Returns a timer, and the reading of its clock (ns).
    fn timer(&mut self, id: ObjectId) -> Outcome<(Timer, u64)> {
        let Kind::Timer(timer) = self.get(id)?.kind else { return errno(libc::EINVAL) };
        Ok((timer, self.reading_on(timer.host, timer.is_wall)))
    }

    pub(super) fn read_timer(&mut self, id: ObjectId, buffers: &Buffers) -> Outcome {
        let (timer, ns) = self.timer(id)?;
        match timer.expiries(ns) {
            _ if buffers.len() < size_of::<u64>() => errno(libc::EINVAL),
            (0, _) => errno(libc::EAGAIN),
            (count, due_ns) => {
                self.get(id)?.kind = Kind::Timer(Timer { due_ns, ..timer });
                buffers.scatter(&count.to_ne_bytes())
            }
        }
    }
}

impl Sys<'_> {
    pub(super) fn timerfd_create(&mut self, clock: i32, flags: i32) -> Outcome {
        let is_realtime = match (clock, flags & !CREATION_FLAGS) {
            (libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_ALARM, 0) => true,
            (libc::CLOCK_MONOTONIC | libc::CLOCK_BOOTTIME | libc::CLOCK_BOOTTIME_ALARM, 0) => false,
            _ => return errno(libc::EINVAL),
        };
        let timer =
            Timer { host: self.host(), is_realtime, is_wall: false, due_ns: None, interval_ns: 0 };
        let fd = self.add(Kind::Timer(timer), libc::O_RDWR | flags)?;
        let id = self.object(fd as i32)?;
        self.timers.insert(id);
        Ok(fd)
    }

    pub(super) fn timerfd_gettime(&mut self, fd: i32, setting: Arg) -> Outcome {
        let id = self.object(fd)?;
        let (timer, ns) = self.timer(id)?;
        setting.write(timespec(timer.interval_ns))?;
        setting
            .at::<libc::timespec>(1)
            .write(timespec(timer.expiries(ns).1.map_or(0, |due_ns| due_ns - ns)))?;
        Ok(0)
    }

    pub(super) fn timerfd_settime(&mut self, fd: i32, flags: i32, new: Arg, old: Arg) -> Outcome {
        let (id, interval_ns, ns) =
            (self.object(fd)?, nanoseconds(new)?, nanoseconds(new.at::<libc::timespec>(1))?);
        let ((timer, _), is_absolute) = (self.timer(id)?, flags & libc::TFD_TIMER_ABSTIME != 0);
        let is_wall = timer.is_realtime && is_absolute;
        match flags & !libc::TFD_TIMER_ABSTIME {
            libc::TFD_TIMER_CANCEL_ON_SET if is_wall => {
                return escape("TFD_TIMER_CANCEL_ON_SET is not simulated");
            }
            0 | libc::TFD_TIMER_CANCEL_ON_SET => {}
            _ => return errno(libc::EINVAL),
        }
        if old != Arg::NULL {
            self.timerfd_gettime(fd, old)?;
        }
        let origin_ns = if is_absolute { 0 } else { self.reading_on(timer.host, false) };
        let due_ns = (ns > 0).then(|| origin_ns.saturating_add(ns));
        let object = self.get(id)?;
        (object.kind, object.ready) =
            (Kind::Timer(Timer { is_wall, due_ns, interval_ns, ..timer }), 0);
        self.refresh(id);
        Ok(0)
    }
}
