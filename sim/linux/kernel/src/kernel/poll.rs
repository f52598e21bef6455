//! The readiness of objects, and `poll` and `select`.

use super::descriptor::{DescriptorKind, OPEN_MAX, ObjectId};
use super::scheduler::{Deadline, Wait};
use super::time::{nanoseconds, timespec};
use super::{Failure, Kernel, Outcome, Sys, errno, escape};
use crate::raw::Arg;

// `poll` uses the same bits as epoll.
pub(super) const READABLE: u32 = (libc::EPOLLIN | libc::EPOLLRDNORM) as u32;
pub(super) const WRITABLE: u32 = (libc::EPOLLOUT | libc::EPOLLWRNORM) as u32;
/// The peer has closed its direction.
pub(super) const ENDED: u32 = READABLE | libc::EPOLLRDHUP as u32;
pub(super) const ERROR: u32 = libc::EPOLLERR as u32;
pub(super) const HUNG_UP: u32 = libc::EPOLLHUP as u32;
/// Reported whether asked for or not.
pub(super) const ALWAYS: u32 = ERROR | HUNG_UP;
/// The events of each set of `select`.
const SELECTED: [u32; 3] = [READABLE | ALWAYS, WRITABLE | ERROR, libc::EPOLLPRI as u32];

pub(super) struct Readiness {
    pub(super) events: u32,
    /// The events that have occurred again, such as more data behind unread data.
    pub(super) edges: u32,
    /// When it may next change by itself (ns).
    pub(super) next_ns: Option<u64>,
}

impl Readiness {
    pub(super) fn of(events: u32) -> Readiness {
        Readiness { events, edges: 0, next_ns: None }
    }
}

impl Kernel {
    /// Recomputes an object's readiness, and wakes its waiters if there is a new event.
    pub(super) fn refresh(&mut self, id: ObjectId) {
        self.refresh_with_edge(id, 0);
    }

    /// Like [`Kernel::refresh`], but the events in `edge` count as new. Returns the new events.
    pub(super) fn refresh_with_edge(&mut self, id: ObjectId, edge: u32) -> u32 {
        let Some(object) = self.objects.get(&id) else { return 0 };
        let readiness = match &object.kind {
            DescriptorKind::File(_)
            | DescriptorKind::Output(_)
            | DescriptorKind::Null
            | DescriptorKind::Zero
            | DescriptorKind::Random => Ok(Readiness::of(READABLE | WRITABLE)),
            DescriptorKind::Epoll(_) => return 0,
            DescriptorKind::Counter(counter) => Ok(Readiness::of(counter.events())),
            DescriptorKind::Pipe(end) => Ok(Readiness::of(self.pipe_events(end))),
            DescriptorKind::Inotify(inotify) => Ok(Readiness::of(inotify.events())),
            &DescriptorKind::Process(process) => {
                Ok(Readiness::of(READABLE * u32::from(!self.processes[process].is_running)))
            }
            DescriptorKind::Signals(set) => {
                Ok(Readiness::of(READABLE * u32::from(self.pending_for(object.process) & set != 0)))
            }
            DescriptorKind::Timer(timer) if timer.alarm.is_some() => self.ring(id),
            DescriptorKind::Timer(timer) => Ok(self.timer_readiness(timer)),
            DescriptorKind::Socket(_) => self.advance_socket(id),
        };
        let (Ok(Readiness { events, edges, next_ns }), Some(object)) =
            (readiness, self.objects.get_mut(&id))
        else {
            return 0;
        };
        let (process, has_new_alarm) = (object.process, object.alarm_ns != next_ns);
        if has_new_alarm {
            if let Some(old_ns) = std::mem::replace(&mut object.alarm_ns, next_ns) {
                self.alarms.remove(&(old_ns, id));
            }
            self.alarms.extend(next_ns.map(|at_ns| (at_ns, id)));
        }
        let mut new = events & (edge | edges | !std::mem::replace(&mut object.ready, events));
        if new & libc::EPOLLRDHUP as u32 != 0 {
            // A FIN wakes every waiter, also behind unread data.
            new = events;
        }
        if new | edge != 0 {
            self.notify(id, new);
        }
        if new != 0 {
            self.send_sigio(id);
        }
        if has_new_alarm || new | edge != 0 {
            self.wake_task(process);
        }
        new
    }
}

impl Sys<'_> {
    /// Returns the deadline for a timeout in milliseconds. A negative one is infinite.
    pub(super) fn after_ms(&self, ms: i32) -> Deadline {
        u64::try_from(ms).map_or(Deadline::Never, |ms| self.after(ms * 1_000_000))
    }

    pub(super) fn after_timespec(&self, timeout: Arg) -> Outcome<Deadline> {
        Ok(if timeout == Arg::NULL { Deadline::Never } else { self.after(nanoseconds(timeout)?) })
    }

    pub(super) fn remaining_ns(&self, deadline: Deadline) -> Option<u64> {
        match deadline {
            Deadline::Monotonic(ns) => Some(ns.saturating_sub(self.clocks.monotonic(self.host()))),
            Deadline::Wall(ns) => Some(ns.saturating_sub(self.reading(true))),
            Deadline::Never | Deadline::At(_) => None,
        }
    }

    fn own_events(&mut self, id: ObjectId) -> u32 {
        self.adopt_signal_reader(id);
        self.events_of(id)
    }

    /// Repeats `scan` until it counts an event.
    pub(super) fn await_events(
        &mut self,
        wait: Wait,
        deadline: Deadline,
        mut scan: impl FnMut(&mut Sys) -> Outcome,
    ) -> Outcome {
        self.settle();
        loop {
            let count = scan(self)?;
            if count > 0 || !self.wait_or_interrupt(wait, deadline)? {
                return Ok(count);
            }
        }
    }

    pub(super) fn poll(&mut self, array: Arg, count: usize, deadline: Deadline) -> Outcome {
        if count > OPEN_MAX {
            return errno(libc::EINVAL);
        }
        self.await_events(Wait::AnyObject, deadline, |sys| {
            let mut reported = 0;
            for slot in (0..count).map(|index| array.at::<libc::pollfd>(index)) {
                let entry: libc::pollfd = slot.read()?;
                let revents = match sys.object(entry.fd) {
                    _ if entry.fd < 0 => 0,
                    Err(Failure::Errno(_)) => libc::POLLNVAL,
                    id => (sys.own_events(id?) & (entry.events as u32 | ALWAYS)) as i16,
                };
                reported += usize::from(revents != 0);
                slot.write(libc::pollfd { revents, ..entry })?;
            }
            Ok(reported)
        })
    }

    pub(super) fn pselect(&mut self, [count, sets @ .., timeout, mask]: [Arg; 6]) -> Outcome {
        let deadline = self.after_timespec(timeout)?;
        let mask = if mask == Arg::NULL { mask } else { mask.read()? };
        let outcome = self.mask_during_call(mask)?.select(count.int(), sets, deadline);
        if let Some(ns) = self.remaining_ns(deadline) {
            timeout.write(timespec(ns))?;
        }
        outcome
    }

    #[cfg(target_arch = "x86_64")]
    pub(super) fn legacy_select(&mut self, [count, sets @ .., timeout, _]: [Arg; 6]) -> Outcome {
        if timeout == Arg::NULL {
            return self.select(count.int(), sets, Deadline::Never);
        }
        let libc::timeval { tv_sec: seconds @ 0.., tv_usec: us @ 0.. } = timeout.read()? else {
            return errno(libc::EINVAL);
        };
        let deadline =
            self.after(
                seconds.saturating_mul(1_000_000).saturating_add(us).saturating_mul(1000) as u64
            );
        let outcome = self.select(count.int(), sets, deadline);
        timeout.write(super::time::timeval(self.remaining_ns(deadline).unwrap_or(0)))?;
        outcome
    }

    fn select(&mut self, count: i32, sets: [Arg; 3], deadline: Deadline) -> Outcome {
        if count < 0 {
            return errno(libc::EINVAL);
        }
        // Some callers pass their limit, so the count does not prove that the sets are larger than usual.
        let end = libc::FD_SETSIZE as i32;
        let numbers =
            self.table().range(end..).map(|(fd, _)| fd).chain(self.process().aliases.keys());
        if let Some(fd) =
            numbers.copied().find(|fd| (end..count).contains(fd) && self.object(*fd).is_ok())
        {
            return escape(format!(
                "descriptor {fd} does not fit into an fd_set: use poll or epoll"
            ));
        }
        let count = count.min(end) as usize;
        let mut watched = Vec::new();
        for (set, events) in sets.into_iter().zip(SELECTED).filter(|(set, _)| *set != Arg::NULL) {
            for fd in 0..count {
                let (word, bit) = (set.at::<u64>(fd / 64), 1 << (fd % 64));
                if word.read::<u64>()? & bit != 0 {
                    watched.push((self.object(fd as i32)?, events, word, bit));
                }
            }
        }
        self.reuses_descriptors |= !watched.is_empty() && !self.is_isolated();
        let mut idle = Vec::new();
        let ready = self.await_events(Wait::AnyObject, deadline, |sys| {
            idle = watched
                .iter()
                .filter(|(id, events, ..)| sys.own_events(*id) & events == 0)
                .collect();
            Ok(watched.len() - idle.len())
        })?;
        for &(_, _, word, bit) in idle {
            word.write(word.read::<u64>()? & !bit)?;
        }
        Ok(ready)
    }
}
