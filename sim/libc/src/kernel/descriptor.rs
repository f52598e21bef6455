//! Descriptors, and the objects that they refer to.

use std::task::Waker;

use super::process::ProcessId;
use super::scheduler::Wakeup;
use super::{Kernel, Outcome, Sys, errno, escape, fs, pipe, poll, tcp, udp};
use crate::raw::Arg;

/// The first simulated descriptor. Lower ones are real, except for the standard streams.
pub(super) const FIRST: i32 = 1024;
/// Maximum number of open descriptors, over all processes.
pub(super) const OPEN_MAX: usize = 65_536;

pub(super) type ObjectId = u64;

/// The standard output and error of all processes.
pub(super) const OUTPUT: ObjectId = 1;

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
    File(fs::File),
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
    /// Opens descriptors 0 to 2. They look like `/dev/null`, but the output is captured.
    pub(super) fn add_standard_streams(&mut self) {
        let [output, input] =
            [libc::O_WRONLY, libc::O_RDONLY].map(|flags| self.add_object(Kind::Null, 0, flags));
        assert_eq!(output, OUTPUT);
        for (fd, object) in [(0, input), (1, output), (2, output)] {
            self.descriptors.insert(fd, Descriptor { object, owner: None });
            self.objects.entry(object).and_modify(|object| object.references += 1);
        }
    }

    fn add_object(&mut self, kind: Kind, process: ProcessId, flags: i32) -> ObjectId {
        self.last_object += 1;
        let id = self.last_object;
        let object = Object {
            kind,
            process,
            flags,
            ready: 0,
            watchers: Vec::new(),
            timeouts_ns: [0; 2],
            waker: Wakeup::Object(id).waker(),
            references: 0,
        };
        self.objects.insert(id, object);
        self.refresh(id);
        id
    }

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
            Kind::File(file) => self.close_file(process, id, &file),
            Kind::Tcp(socket) => self.close_tcp(process, &socket),
            Kind::Pipe(end) => self.close_pipe(&end),
            Kind::Epoll(_) => self
                .objects
                .values_mut()
                .for_each(|it| it.watchers.retain(|(epoll, _)| *epoll != id)),
            Kind::Null | Kind::Random | Kind::Counter(_) | Kind::Udp(_) => {}
        }
    }
}

impl Sys {
    /// Creates an object, and returns a descriptor for it.
    pub(super) fn add(&mut self, kind: Kind, flags: i32) -> Outcome {
        self.check_descriptor_limit()?;
        let process = self.process_id();
        // Libraries keep these in statics: tokio a socket pair for signals, and others the entropy device.
        let owner = (!matches!(kind, Kind::Pipe(_) | Kind::Random | Kind::Null)).then_some(process);
        let id = self.add_object(kind, process, flags);
        self.describe(id, owner)
    }

    pub(super) fn check_descriptor_limit(&self) -> Outcome<()> {
        let process = self.process_id();
        let is_own = |(fd, it): &(&i32, &Descriptor)| {
            **fd < FIRST || it.owner.unwrap_or(self.objects[&it.object].process) == process
        };
        let limit = self
            .process()
            .attributes
            .limits
            .get(&libc::RLIMIT_NOFILE)
            .map_or(OPEN_MAX, |[soft, _]| *soft as usize);
        let open = self.descriptors.len();
        if open >= OPEN_MAX
            || open >= limit && self.descriptors.iter().filter(is_own).count() >= limit
        {
            return errno(libc::EMFILE);
        }
        Ok(())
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
        let process = self.process_id();
        let fd = self.processes[process].aliases.get(&fd).copied().unwrap_or(fd);
        match self.descriptors.get(&fd) {
            Some(it) if it.owner.is_none_or(|owner| owner == process) => Ok(it.object),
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
        self.release_process_locks(fd);
        let aliases = &mut self.process_mut().aliases;
        // A shared descriptor stays open for the other processes.
        let own =
            if fd < FIRST || aliases.contains_key(&fd) { aliases.insert(fd, -1) } else { Some(fd) };
        if let Some(fd) = own {
            self.descriptors.remove(&fd);
            self.release(object);
        }
        Ok(0)
    }

    pub(super) fn duplicate(&mut self, fd: i32) -> Outcome {
        self.check_descriptor_limit()?;
        self.unshare_pair(fd)?;
        let (object, owner) = (self.object(fd)?, self.process_id());
        self.describe(object, Some(owner))
    }

    pub(super) fn fcntl(&mut self, fd: i32, command: i32, argument: Arg) -> Outcome {
        if matches!(command, libc::F_DUPFD | libc::F_DUPFD_CLOEXEC) {
            return self.duplicate(fd);
        }
        let id = self.object(fd)?;
        let flags = &mut self.get(id)?.flags;
        match command {
            libc::F_GETFD => return Ok(libc::FD_CLOEXEC as usize),
            libc::F_GETFL => return Ok(*flags as usize),
            libc::F_SETFL => {
                let settable = libc::O_NONBLOCK | libc::O_APPEND | libc::O_DIRECT | libc::O_NOATIME;
                *flags = *flags & !settable | argument.int() & settable;
            }
            libc::F_SETFD => {}
            libc::F_GETLK
            | libc::F_SETLK
            | libc::F_SETLKW
            | libc::F_OFD_GETLK
            | libc::F_OFD_SETLK
            | libc::F_OFD_SETLKW => return self.record_lock(fd, command, argument),
            _ => return errno(libc::EINVAL),
        }
        Ok(0)
    }

    pub(super) fn ioctl(&mut self, fd: i32, request: Arg, argument: Arg) -> Outcome {
        let id = self.object(fd)?;
        let Object { flags, kind, .. } = self.get(id)?;
        match request.int() as libc::Ioctl {
            libc::FIONBIO if argument.read::<i32>()? == 0 => *flags &= !libc::O_NONBLOCK,
            libc::FIONBIO => *flags |= libc::O_NONBLOCK,
            libc::FIOCLEX => {}
            request if matches!(kind, Kind::File(_)) => {
                return self.file_ioctl(fd, request, argument);
            }
            _ => return errno(libc::ENOTTY),
        }
        Ok(0)
    }
}
