//! The timers that send signals: `alarm`, `setitimer` and `timer_create`.

use super::descriptor::{DescriptorKind, ObjectId};
use super::poll::Readiness;
use super::process::ThreadId;
use super::signal::Origin;
use super::time::{Clock, SECOND, timeval};
use super::timerfd::Timer;
use super::{Kernel, Outcome, Sys, errno};
use crate::raw::{Arg, Call};

/// The signals of `ITIMER_REAL`, `ITIMER_VIRTUAL` and `ITIMER_PROF`. These timers have the ids -1 to -3, and those of
/// `timer_create` count from 0.
const INTERVAL_SIGNALS: [i32; 3] = [libc::SIGALRM, libc::SIGVTALRM, libc::SIGPROF];
/// Maximum number of timers of a process.
const TIMERS_MAX: usize = 4096;

#[derive(Clone, Copy)]
pub(super) struct Alarm {
    /// 0 for none.
    signal: i32,
    thread: Option<ThreadId>,
    /// Its second word counts the expiries that the latest signal has stood for, besides its own.
    origin: Origin,
}

fn microseconds(time: Arg) -> Outcome<u64> {
    match time.read()? {
        libc::timeval { tv_sec: seconds @ 0.., tv_usec: us @ 0..1_000_000 } => {
            Ok((seconds as u64).saturating_mul(SECOND).saturating_add(us as u64 * 1000))
        }
        _ => errno(libc::EINVAL),
    }
}

impl Kernel {
    /// Sends a timer's signal if it has expired.
    pub(super) fn ring(&mut self, id: ObjectId) -> Outcome<Readiness> {
        let (mut timer, ns) = self.timer(id)?;
        if let ((count @ 1.., due_ns), Some(mut alarm)) = (timer.expiries(ns), timer.alarm) {
            alarm.origin.words[1] = i32::try_from(count - 1).unwrap_or(i32::MAX);
            (timer.due_ns, timer.alarm) = (due_ns, Some(alarm));
            let object = self.get(id)?;
            object.kind = DescriptorKind::Timer(timer);
            if let (process, 1..) = (object.process, alarm.signal) {
                self.post_once(process, alarm.thread, alarm.signal, alarm.origin);
            }
        }
        Ok(self.timer_readiness(&timer))
    }
}

impl Sys<'_> {
    /// Serves a call about these timers, or returns `None` for any other. They need isolation, because a handler
    /// that nodes share could not tell whose timer has expired.
    pub(super) fn alarm_call(
        &mut self,
        Call { number, args: [a, b, c, d, ..] }: Call,
    ) -> Option<Outcome> {
        let id = a.int();
        Some(match number {
            _ if !self.is_isolated() => return None,
            #[cfg(target_arch = "x86_64")]
            libc::SYS_alarm => self.alarm(id as u32),
            libc::SYS_getitimer => self.setitimer(id, Arg::NULL, b),
            libc::SYS_setitimer => self.setitimer(id, b, c),
            libc::SYS_timer_create => self.timer_create(id, b, c),
            libc::SYS_timer_settime => self.created_timer(id).and_then(|it| {
                self.exchange_timer_setting(it, b.int() & libc::TIMER_ABSTIME != 0, [c, d])
            }),
            libc::SYS_timer_gettime => {
                self.created_timer(id).and_then(|it| self.write_timer_setting(it, b))
            }
            libc::SYS_timer_getoverrun => self
                .created_timer(id)
                .and_then(|it| self.timer(it))
                .map(|(timer, _)| timer.alarm.map_or(0, |it| it.origin.words[1] as usize)),
            libc::SYS_timer_delete => self.created_timer(id).map(|object| {
                self.process_mut().timers.remove(&id);
                self.release(object);
                0
            }),
            _ => return None,
        })
    }

    /// An `exec` keeps only the timers of `setitimer`.
    pub(super) fn delete_timers(&mut self) {
        for object in self.process_mut().timers.split_off(&0).into_values() {
            self.release(object);
        }
    }

    fn created_timer(&mut self, id: i32) -> Outcome<ObjectId> {
        self.settle();
        let found = self.process().timers.get(&id).filter(|_| id >= 0);
        found.copied().map_or_else(|| errno(libc::EINVAL), Ok)
    }

    fn add_timer(&mut self, id: i32, clock: i32, alarm: Alarm) -> Outcome<ObjectId> {
        let cpu = Some(self.clock(clock)?)
            .filter(|it| matches!(it, Clock::Process(_) | Clock::Thread(_)));
        let clock = if cpu.is_some() { libc::CLOCK_MONOTONIC } else { clock };
        let (mut timer, process) = (Timer::new(self.host(), clock)?, self.process_id());
        (timer.alarm, timer.cpu) = (Some(alarm), cpu);
        let object = self.hold(DescriptorKind::Timer(timer), process, 0);
        self.timers.insert(object);
        self.process_mut().timers.insert(id, object);
        Ok(object)
    }

    fn interval_timer(&mut self, which: i32) -> Outcome<ObjectId> {
        let Some(&signal) = INTERVAL_SIGNALS.get(which as usize) else {
            return errno(libc::EINVAL);
        };
        self.settle();
        if let Some(object) = self.process().timers.get(&!which) {
            return Ok(*object);
        }
        let is_real = which == libc::ITIMER_REAL;
        let clock = if is_real { libc::CLOCK_MONOTONIC } else { libc::CLOCK_PROCESS_CPUTIME_ID };
        let origin = Origin::sent(libc::SI_KERNEL, 0, 0);
        self.add_timer(!which, clock, Alarm { signal, thread: None, origin })
    }

    #[cfg(target_arch = "x86_64")]
    fn alarm(&mut self, seconds: u32) -> Outcome {
        let timer = self.interval_timer(libc::ITIMER_REAL)?;
        let [_, left_ns] = self.timer_setting(timer)?;
        self.set_timer(timer, [0, u64::from(seconds) * SECOND], false)?;
        Ok(((left_ns + SECOND / 2) / SECOND).max((left_ns > 0).into()) as usize)
    }

    fn setitimer(&mut self, which: i32, new: Arg, old: Arg) -> Outcome {
        let new = match new {
            Arg::NULL => None,
            _ => Some([microseconds(new)?, microseconds(new.at::<libc::timeval>(1))?]),
        };
        let timer = self.interval_timer(which)?;
        let before = self.timer_setting(timer)?;
        if let Some([interval_ns, ns]) = new {
            self.set_timer(timer, [if ns == 0 { 0 } else { interval_ns }, ns], false)?;
        }
        for (index, ns) in before.into_iter().enumerate().filter(|_| old != Arg::NULL) {
            old.at::<libc::timeval>(index).write(timeval(ns))?;
        }
        Ok(0)
    }

    fn timer_create(&mut self, clock: i32, event: Arg, place: Arg) -> Outcome {
        let Some(id) = (0..TIMERS_MAX as i32).find(|id| !self.process().timers.contains_key(id))
        else {
            return errno(libc::EAGAIN);
        };
        // A `sigevent` has a value of two words, the signal, the way to send it, and a thread.
        let [low, high, signal, way, thread] = match event {
            Arg::NULL => [id, 0, libc::SIGALRM, libc::SIGEV_SIGNAL, 0],
            _ => event.read()?,
        };
        let thread = self.thread_with_tid(self.process_id(), thread);
        let (signal, thread) = match (way, signal) {
            (libc::SIGEV_NONE, _) => (0, None),
            (libc::SIGEV_SIGNAL, 1..=64) => (signal, None),
            (libc::SIGEV_THREAD_ID, 1..=64) if thread.is_some() => (signal, thread),
            _ => return errno(libc::EINVAL),
        };
        place.write(id)?;
        let origin = Origin { code: libc::SI_TIMER, words: [id, 0, low, high] };
        self.add_timer(id, clock, Alarm { signal, thread, origin }).and(Ok(0))
    }
}
