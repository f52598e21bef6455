//! The readiness of objects, and the calls that wait for it: `poll` and epoll.

use std::collections::{BTreeMap, BTreeSet};

use super::descriptor::{Kind, ObjectId};
use super::scheduler::{Deadline, Wait};
use super::time::nanoseconds;
use super::{Kernel, Outcome, Sys, errno};
use crate::raw::Arg;

// `poll` uses the same bits as epoll.
pub(super) const READABLE: u32 = libc::EPOLLIN as u32;
pub(super) const WRITABLE: u32 = libc::EPOLLOUT as u32;
/// The peer has closed its direction.
pub(super) const ENDED: u32 = (libc::EPOLLIN | libc::EPOLLRDHUP) as u32;
/// Reported whether asked for or not.
const ALWAYS: u32 = (libc::EPOLLERR | libc::EPOLLHUP) as u32;
pub(super) const FAILED: u32 = ENDED | WRITABLE | ALWAYS;

#[derive(Default)]
pub(super) struct Epoll {
    interests: BTreeMap<i32, Interest>,
    /// The descriptors that may have an event to report.
    pending: BTreeSet<i32>,
}

#[derive(Clone, Copy)]
struct Interest {
    object: ObjectId,
    events: u32,
    data: u64,
}

impl Kernel {
    /// Recomputes an object's readiness, and wakes its waiters if it has gained an event.
    pub(super) fn refresh(&mut self, id: ObjectId) {
        let Some(object) = self.objects.get(&id) else { return };
        let ready = match &object.kind {
            Kind::File(_) | Kind::Null | Kind::Random => READABLE | WRITABLE,
            Kind::Epoll(epoll) => READABLE * u32::from(!epoll.pending.is_empty()),
            Kind::Counter(counter) => counter.ready(),
            Kind::Pipe(end) => self.pipe_ready(end),
            Kind::Tcp(_) => self.advance_tcp(id),
            Kind::Udp(_) => self.advance_udp(id),
        };
        let Ok(object) = self.get(id) else { return };
        if ready & !std::mem::replace(&mut object.ready, ready) != 0 {
            self.notify(id);
        }
    }

    /// Signals an edge on an object.
    pub(super) fn notify(&mut self, id: ObjectId) {
        self.wake_all(Wait::Object(id));
        let Some(object) = self.objects.get(&id) else { return };
        let (ready, watchers) = (object.ready, object.watchers.clone());
        self.wake_all(Wait::AnyObject);
        for (epoll_id, fd) in watchers {
            let Ok(epoll) = self.epoll(epoll_id) else { continue };
            if epoll.interests.get(&fd).is_some_and(|interest| interest.events & ready != 0) {
                epoll.pending.insert(fd);
                self.refresh(epoll_id);
            }
        }
    }

    pub(super) fn unwatch(&mut self, epoll: ObjectId, fd: i32) {
        if let Ok(epoll) = self.epoll(epoll) {
            epoll.interests.remove(&fd);
            epoll.pending.remove(&fd);
        }
    }

    fn epoll(&mut self, id: ObjectId) -> Outcome<&mut Epoll> {
        match &mut self.get(id)?.kind {
            Kind::Epoll(epoll) => Ok(epoll),
            _ => errno(libc::EINVAL),
        }
    }

    /// Takes up to `most` events from an epoll.
    fn take_events(&mut self, id: ObjectId, most: usize) -> Outcome<Vec<libc::epoll_event>> {
        let mut events = Vec::new();
        for fd in self.epoll(id)?.pending.clone() {
            if events.len() == most {
                break;
            }
            let interest = self.epoll(id)?.interests[&fd];
            let ready = self.get(interest.object)?.ready & interest.events;
            let epoll = self.epoll(id)?;
            if ready == 0 || interest.events & (libc::EPOLLET | libc::EPOLLONESHOT) as u32 != 0 {
                epoll.pending.remove(&fd);
            }
            if ready != 0 {
                events.push(libc::epoll_event { events: ready, u64: interest.data });
                if interest.events & libc::EPOLLONESHOT as u32 != 0 {
                    epoll.interests.insert(fd, Interest { events: 0, ..interest });
                }
            }
        }
        self.refresh(id);
        Ok(events)
    }
}

impl Sys {
    /// Returns the deadline for a timeout in milliseconds. A negative one is infinite.
    pub(super) fn after_ms(&self, ms: i32) -> Deadline {
        u64::try_from(ms).map_or(Deadline::Never, |ms| self.after(ms * 1_000_000))
    }

    pub(super) fn after_timespec(&self, timeout: Arg) -> Outcome<Deadline> {
        Ok(if timeout == Arg::NULL { Deadline::Never } else { self.after(nanoseconds(timeout)?) })
    }

    pub(super) fn epoll_create(&mut self) -> Outcome {
        self.add(Kind::Epoll(Epoll::default()), libc::O_RDWR)
    }

    pub(super) fn epoll_ctl(
        &mut self,
        epoll_fd: i32,
        operation: i32,
        fd: i32,
        event: Arg,
    ) -> Outcome {
        let (id, object) = (self.object(epoll_fd)?, self.object(fd)?);
        if matches!(self.get(object)?.kind, Kind::File(_)) {
            return errno(libc::EPERM);
        }
        match (operation, self.epoll(id)?.interests.contains_key(&fd)) {
            (libc::EPOLL_CTL_ADD, true) => return errno(libc::EEXIST),
            (libc::EPOLL_CTL_ADD, false) => self.get(object)?.watchers.push((id, fd)),
            (_, false) => return errno(libc::ENOENT),
            (libc::EPOLL_CTL_DEL, true) => {
                self.get(object)?.watchers.retain(|watcher| *watcher != (id, fd));
                self.unwatch(id, fd);
                return Ok(0);
            }
            (_, true) => {}
        }
        let libc::epoll_event { events, u64: data } = event.read()?;
        let epoll = self.epoll(id)?;
        epoll.interests.insert(fd, Interest { object, events: events | ALWAYS, data });
        epoll.pending.insert(fd);
        self.refresh(id);
        Ok(0)
    }

    pub(super) fn epoll_wait(
        &mut self,
        fd: i32,
        array: Arg,
        most: i32,
        deadline: Deadline,
    ) -> Outcome {
        let id = self.object(fd)?;
        let Ok(most @ 1..) = usize::try_from(most) else { return errno(libc::EINVAL) };
        self.settle();
        loop {
            let events = self.take_events(id, most)?;
            for (index, event) in events.iter().enumerate() {
                array.at::<libc::epoll_event>(index).write(*event)?;
            }
            if !events.is_empty() || !self.wait_or_interrupt(Wait::Object(id), deadline)? {
                return Ok(events.len());
            }
        }
    }

    pub(super) fn poll(&mut self, array: Arg, count: usize, deadline: Deadline) -> Outcome {
        self.settle();
        loop {
            let mut reported = 0;
            for slot in (0..count).map(|index| array.at::<libc::pollfd>(index)) {
                let entry: libc::pollfd = slot.read()?;
                let object = (entry.fd >= 0).then(|| self.object(entry.fd)).transpose()?;
                let ready = object.map_or(0, |id| self.objects[&id].ready);
                let revents = (ready & (entry.events as u32 | ALWAYS)) as i16;
                reported += usize::from(revents != 0);
                slot.write(libc::pollfd { revents, ..entry })?;
            }
            if reported > 0 || !self.wait_or_interrupt(Wait::AnyObject, deadline)? {
                return Ok(reported);
            }
        }
    }
}
