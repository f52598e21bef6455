//! Descriptors, and the objects that they refer to.

use std::task::Waker;

use super::process::ProcessId;
use super::scheduler::Wakeup;
use super::{Kernel, Outcome, Sys, directory, errno, escape, file, pipe, poll, tcp, udp};
use crate::raw::Arg;

/// The first simulated descriptor. Lower ones are real.
pub(super) const FIRST: i32 = 1024;
/// Maximum number of open descriptors, over all processes.
const OPEN_MAX: usize = 65_536;

pub(super) type ObjectId = u64;

pub(super) struct Descriptor {
    object: ObjectId,
    /// `None` for a descriptor that every process may use, and that stays open when its creator is killed.
    owner: Option<ProcessId>,
}

/// What one or more descriptors refer to.
pub(super) struct Object {
    pub(super) kind: Kind,
    pub(super) process: ProcessId,
    /// The flags of `F_GETFL`.
    pub(super) flags: i32,
    /// The poll events that applied at the last refresh.
    pub(super) ready: u32,
    /// The epolls that it is registered with, and under which descriptor.
    pub(super) watchers: Vec<(ObjectId, i32)>,
    /// The timeouts of blocking receives and sends (ns), or 0 for none.
    pub(super) timeouts_ns: [u64; 2],
    pub(super) waker: Waker,
    references: u32,
}

pub(super) enum Kind {
    File(file::File),
    Directory(directory::Directory),
    /// `/dev/null`.
    Null,
    /// `/dev/urandom`.
    Random,
    Epoll(poll::Epoll),
    Counter(pipe::Counter),
    Pipe(pipe::End),
    Tcp(tcp::Socket),
    Udp(udp::Socket),
}

impl Object {
    pub(super) fn blocks(&self) -> bool {
        self.flags & libc::O_NONBLOCK == 0
    }
}

impl Kernel {
    pub(super) fn get(&mut self, id: ObjectId) -> Outcome<&mut Object> {
        self.objects.get_mut(&id).map_or_else(|| errno(libc::EBADF), Ok)
    }

    pub(super) fn close_all(&mut self, process: ProcessId) {
        let owned =
            self.descriptors.extract_if(.., |_, descriptor| descriptor.owner == Some(process));
        for object in owned.map(|(_, descriptor)| descriptor.object).collect::<Vec<_>>() {
            self.release(object);
        }
    }

    fn release(&mut self, id: ObjectId) {
        let Some(object) = self.objects.get_mut(&id) else { return };
        object.references -= 1;
        if object.references > 0 {
            return;
        }
        let Some(Object { kind, process, watchers, .. }) = self.objects.remove(&id) else { return };
        for (epoll, fd) in watchers {
            self.unwatch(epoll, fd);
        }
        match kind {
            Kind::File(file) => self.close_file(process, &file),
            Kind::Tcp(socket) => self.close_tcp(process, &socket),
            Kind::Pipe(end) => self.close_pipe(&end),
            Kind::Epoll(_) => self
                .objects
                .values_mut()
                .for_each(|it| it.watchers.retain(|(epoll, _)| *epoll != id)),
            Kind::Directory(_) | Kind::Null | Kind::Random | Kind::Counter(_) | Kind::Udp(_) => {}
        }
    }
}

impl Sys {
    /// Creates an object, and returns a descriptor for it.
    pub(super) fn add(&mut self, kind: Kind, flags: i32) -> Outcome {
        if self.descriptors.len() >= OPEN_MAX {
            return errno(libc::EMFILE);
        }
        self.last_object += 1;
        let (id, process) = (self.last_object, self.process_id());
        // Libraries keep these in statics: tokio a socket pair for signals, and others the entropy device.
        let owner = (!matches!(kind, Kind::Pipe(_) | Kind::Random | Kind::Null)).then_some(process);
        let waker = Wakeup::Object(id).waker();
        let object = Object {
            kind,
            process,
            flags,
            ready: 0,
            watchers: Vec::new(),
            timeouts_ns: [0; 2],
            waker,
            references: 0,
        };
        self.objects.insert(id, object);
        self.refresh(id);
        self.describe(id, owner)
    }

    fn describe(&mut self, object: ObjectId, owner: Option<ProcessId>) -> Outcome {
        self.get(object)?.references += 1;
        self.last_descriptor += 1;
        let fd = self.last_descriptor;
        self.descriptors.insert(fd, Descriptor { object, owner });
        Ok(fd as usize)
    }

    /// Returns the object that a descriptor of the calling process refers to.
    pub(super) fn object(&self, fd: i32) -> Outcome<ObjectId> {
        match self.descriptors.get(&fd) {
            Some(it) if it.owner.is_none_or(|owner| owner == self.process_id()) => Ok(it.object),
            Some(_) => escape(format!(
                "descriptor {fd} belongs to another simulated process: a static shares it"
            )),
            None if (0..FIRST).contains(&fd) => {
                escape(format!("descriptor {fd} is real: it was opened outside the simulation"))
            }
            None => errno(libc::EBADF),
        }
    }

    pub(super) fn kind(&mut self, fd: i32) -> Outcome<&mut Kind> {
        let id = self.object(fd)?;
        Ok(&mut self.get(id)?.kind)
    }

    pub(super) fn close(&mut self, fd: i32) -> Outcome {
        let object = self.object(fd)?;
        self.descriptors.remove(&fd);
        self.release(object);
        Ok(0)
    }

    pub(super) fn duplicate(&mut self, fd: i32) -> Outcome {
        if self.descriptors.len() >= OPEN_MAX {
            return errno(libc::EMFILE);
        }
        let (object, owner) = (self.object(fd)?, self.process_id());
        self.describe(object, Some(owner))
    }

    pub(super) fn fcntl(&mut self, fd: i32, command: i32, argument: Arg) -> Outcome {
        let id = self.object(fd)?;
        let flags = &mut self.get(id)?.flags;
        match command {
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => return self.duplicate(fd),
            libc::F_GETFD => return Ok(libc::FD_CLOEXEC as usize),
            libc::F_GETFL => return Ok(*flags as usize),
            libc::F_SETFL => {
                let settable = libc::O_NONBLOCK | libc::O_APPEND;
                *flags = *flags & !settable | argument.int() & settable;
            }
            // A disk has only one process, so no other can hold a record lock.
            libc::F_SETFD
            | libc::F_SETLK
            | libc::F_SETLKW
            | libc::F_OFD_SETLK
            | libc::F_OFD_SETLKW => {}
            libc::F_GETLK | libc::F_OFD_GETLK => {
                argument.write(libc::flock { l_type: libc::F_UNLCK as _, ..argument.read()? })?;
            }
            _ => return errno(libc::EINVAL),
        }
        Ok(0)
    }

    pub(super) fn ioctl(&mut self, fd: i32, request: Arg, argument: Arg) -> Outcome {
        if matches!(fd, 1 | 2) {
            return errno(libc::ENOTTY);
        }
        let id = self.object(fd)?;
        let flags = &mut self.get(id)?.flags;
        match request.int() as libc::Ioctl {
            libc::FIONBIO if argument.read::<i32>()? == 0 => *flags &= !libc::O_NONBLOCK,
            libc::FIONBIO => *flags |= libc::O_NONBLOCK,
            libc::FIOCLEX => {}
            _ => return errno(libc::ENOTTY),
        }
        Ok(0)
    }
}
