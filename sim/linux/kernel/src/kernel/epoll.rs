//! epoll: a queue of the registrations that have had an event.

use std::collections::{BTreeMap, VecDeque};

use super::descriptor::{DescriptorKind, Object, ObjectId};
use super::poll::{ALWAYS, READABLE};
use super::scheduler::{Deadline, Wait};
use super::{Kernel, Outcome, Sys, errno};
use crate::raw::Arg;

/// Maximum length of a chain of epolls, as on Linux.
const CHAIN_MAX: usize = 5;

/// A registration lasts as long as its object, even if its descriptor is closed or replaced.
type Key = (ObjectId, i32);

#[derive(Default)]
pub(super) struct Epoll {
    interests: BTreeMap<Key, Interest>,
    /// The registrations that may have an event to report, oldest first.
    pending: VecDeque<Key>,
}

#[derive(Clone, Copy)]
struct Interest {
    events: u32,
    data: u64,
}

impl Kernel {
    /// Returns the events that apply to an object now.
    pub(super) fn events_of(&self, id: ObjectId) -> u32 {
        match self.objects.get(&id) {
            Some(Object { kind: DescriptorKind::Epoll(epoll), .. }) => {
                let applies = |key: &Key| self.events_of(key.0) & epoll.interests[key].events != 0;
                READABLE * u32::from(epoll.pending.iter().any(applies))
            }
            object => object.map_or(0, |object| object.ready),
        }
    }

    /// Reports new events of an object to the threads and epolls that wait for it.
    pub(super) fn notify(&mut self, id: ObjectId, events: u32) {
        let Some(object) = self.objects.get(&id) else { return };
        for thread in self.threads.values_mut() {
            match thread.wait {
                Wait::AnyObject if thread.group != self.processes[object.process].group => {}
                Wait::Object(other) if other != id => {}
                Wait::Object(_) | Wait::AnyObject => thread.wait = Wait::Nothing,
                _ => {}
            }
        }
        for (epoll, fd) in object.watchers.clone() {
            self.enqueue(epoll, (id, fd), events);
        }
    }

    fn enqueue(&mut self, id: ObjectId, key: Key, events: u32) {
        let Ok(epoll) = self.epoll(id) else { return };
        if epoll.interests[&key].events & events != 0 {
            if !epoll.pending.contains(&key) {
                epoll.pending.push_back(key);
            }
            self.notify(id, READABLE);
        }
    }

    pub(super) fn unwatch(&mut self, epoll: ObjectId, key: Key) {
        if let Ok(epoll) = self.epoll(epoll) {
            epoll.interests.remove(&key);
            epoll.pending.retain(|other| *other != key);
        }
    }

    fn epoll(&mut self, id: ObjectId) -> Outcome<&mut Epoll> {
        match &mut self.get(id)?.kind {
            DescriptorKind::Epoll(epoll) => Ok(epoll),
            _ => errno(libc::EINVAL),
        }
    }

    /// Returns whether an object is an epoll with nothing to report.
    pub(super) fn is_idle_epoll(&mut self, id: ObjectId) -> bool {
        self.epoll(id).is_ok() && self.events_of(id) == 0
    }

    /// Returns whether `id` leads to the epoll `outer`, or starts a chain of more than `room` epolls.
    fn nests_badly(&self, id: ObjectId, outer: ObjectId, room: usize) -> bool {
        let DescriptorKind::Epoll(epoll) = &self.objects[&id].kind else { return false };
        id == outer
            || room == 0
            || epoll.interests.keys().any(|key| self.nests_badly(key.0, outer, room - 1))
    }

    /// Moves up to `most` events into `array`. Level-triggered ones go to the back of the queue, so that none starves.
    fn take_events(&mut self, id: ObjectId, array: Arg, most: usize) -> Outcome {
        let (mut count, mut left) = (0, self.epoll(id)?.pending.len());
        while count < most
            && left > 0
            && let Some(key) = self.epoll(id)?.pending.pop_front()
        {
            left -= 1;
            let (ready, epoll) = (self.events_of(key.0), self.epoll(id)?);
            let Interest { events, data } = epoll.interests[&key];
            if ready & events == 0 {
                continue;
            }
            if events & libc::EPOLLONESHOT as u32 != 0 {
                epoll.interests.insert(key, Interest { events: 0, data });
            } else if events & libc::EPOLLET as u32 == 0 {
                epoll.pending.push_back(key);
            }
            array
                .at::<libc::epoll_event>(count)
                .write(libc::epoll_event { events: ready & events, u64: data })?;
            let process = self.get(id)?.process;
            self.processes[process].recent.note_event(key.1);
            count += 1;
        }
        Ok(count)
    }
}

impl Sys<'_> {
    pub(super) fn epoll_create(&mut self, flags: i32) -> Outcome {
        if flags & !libc::EPOLL_CLOEXEC != 0 {
            return errno(libc::EINVAL);
        }
        self.add(DescriptorKind::Epoll(Epoll::default()), libc::O_RDWR | flags)
    }

    pub(super) fn epoll_ctl(
        &mut self,
        epoll_fd: i32,
        operation: i32,
        fd: i32,
        event: Arg,
    ) -> Outcome {
        let (id, object) = (self.object(epoll_fd)?, self.object(fd)?);
        if matches!(
            self.get(object)?.kind,
            DescriptorKind::File(_)
                | DescriptorKind::Output(_)
                | DescriptorKind::Null
                | DescriptorKind::Zero
        ) {
            return errno(libc::EPERM);
        }
        self.settle();
        self.adopt_signal_reader(object);
        let key = (object, fd);
        match (operation, self.epoll(id)?.interests.contains_key(&key)) {
            _ if id == object => return errno(libc::EINVAL),
            (libc::EPOLL_CTL_ADD, true) => return errno(libc::EEXIST),
            (libc::EPOLL_CTL_ADD, false) if self.nests_badly(object, id, CHAIN_MAX - 1) => {
                return errno(libc::ELOOP);
            }
            (libc::EPOLL_CTL_ADD, false) | (libc::EPOLL_CTL_MOD, true) => {}
            (libc::EPOLL_CTL_MOD | libc::EPOLL_CTL_DEL, false) => return errno(libc::ENOENT),
            (libc::EPOLL_CTL_DEL, true) => {
                self.get(object)?.watchers.retain(|watcher| *watcher != (id, fd));
                self.unwatch(id, key);
                return Ok(0);
            }
            _ => return errno(libc::EINVAL),
        }
        let libc::epoll_event { events, u64: data } = event.read()?;
        if self
            .epoll(id)?
            .interests
            .insert(key, Interest { events: events | ALWAYS, data })
            .is_none()
        {
            self.get(object)?.watchers.push((id, fd));
        }
        let ready = self.events_of(object);
        self.enqueue(id, key, ready);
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
        // To `epoll_pwait2`, a timeout of 0 is a null pointer, and means no limit.
        let number = self.thread().call;
        self.process_mut().recent.poll = (number != libc::SYS_epoll_pwait2).then_some((number, fd));
        self.await_events(Wait::Object(id), deadline, |sys| sys.take_events(id, array, most))
    }
}
