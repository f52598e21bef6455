//! Descriptors, and the objects that they refer to.
//!
//! An isolated process has its own table, and gets the lowest free number. All others share one table.

use std::collections::{BTreeMap, BTreeSet};
use std::task::Waker;

use super::guest::Sink;
use super::process::ProcessId;
use super::wakeup::Wakeup;
use super::{Kernel, Outcome, Sys, epoll, errno, escape, eventfd, fs, net, pipe, timerfd};

/// The first descriptor of the shared table. Lower ones are real, except for the standard streams.
pub const FIRST: i32 = 256;
/// A number that a process chooses is an alias of a descriptor from here on, because another process may have it too.
const FIRST_HIDDEN: i32 = 1 << 30;
/// The flags that all calls which create a descriptor share.
pub const CREATION_FLAGS: i32 = libc::O_NONBLOCK | libc::O_CLOEXEC;
/// Maximum number of open descriptors in a table.
pub(super) const OPEN_MAX: usize = 65_536;

pub type ObjectId = u64;

/// The standard output and error of all processes.
const OUTPUT: ObjectId = 1;
const INPUT: ObjectId = 2;

#[derive(Clone)]
pub(super) struct Descriptor {
    pub(super) object: ObjectId,
    /// In the shared table, `None` for one that every process may use, and that stays open when its creator is killed.
    owner: Option<ProcessId>,
    closes_on_exec: bool,
}

/// Finds the lowest free number of a table without visiting its descriptors again.
#[derive(Default)]
pub(super) struct FreeNumbers {
    /// Each lower number is open, or in `closed`.
    scanned_to: i32,
    closed: BTreeSet<i32>,
}

impl FreeNumbers {
    fn lowest(&mut self, table: &BTreeMap<i32, Descriptor>) -> i32 {
        while table.contains_key(&self.scanned_to) {
            self.scanned_to += 1;
        }
        while self.closed.first().is_some_and(|fd| table.contains_key(fd)) {
            self.closed.pop_first();
        }
        self.closed.first().map_or(self.scanned_to, |fd| self.scanned_to.min(*fd))
    }
}

/// What one or more descriptors refer to.
pub(super) struct Object {
    pub(super) kind: DescriptorKind,
    pub(super) process: ProcessId,
    /// The flags of `F_GETFL`.
    pub(super) flags: i32,
    /// The poll events that applied at the last refresh.
    pub(super) ready: u32,
    /// The time of its entry in the alarms (ns).
    pub(super) alarm_ns: Option<u64>,
    /// The epolls that it is registered with, and under which descriptor.
    pub(super) watchers: Vec<(ObjectId, i32)>,
    /// The timeouts of blocking receives and sends (ns), or 0 for none.
    pub(super) timeouts_ns: [u64; 2],
    pub(super) signal_owner: Option<super::sigio::Owner>,
    pub(super) waker: Waker,
    references: u32,
}

pub(super) enum DescriptorKind {
    File(fs::File),
    /// A device whose output the backend gets.
    Output(Sink),
    /// `/dev/null`.
    Null,
    /// `/dev/zero`.
    Zero,
    /// `/dev/urandom`.
    Random,
    Epoll(epoll::Epoll),
    Counter(eventfd::Counter),
    Timer(timerfd::Timer),
    /// A `signalfd` for this set.
    Signals(u64),
    Pipe(pipe::End),
    Inotify(Box<fs::Inotify>),
    /// A pidfd.
    Process(ProcessId),
    Socket(Box<net::Socket>),
}

impl Object {
    pub(super) fn blocks(&self) -> bool {
        self.flags & libc::O_NONBLOCK == 0
    }
}

impl Kernel {
    /// Opens descriptors 0 to 2. They look like `/dev/null`, but the output is captured.
    pub(super) fn add_standard_streams(&mut self) {
        let output = self.add_object(DescriptorKind::Output(Sink::Log), 0, libc::O_WRONLY);
        let input = self.add_object(DescriptorKind::Null, 0, libc::O_RDONLY);
        assert_eq!([output, input], [OUTPUT, INPUT]);
        self.descriptors = self.standard_streams();
    }

    pub(super) fn standard_streams(&mut self) -> BTreeMap<i32, Descriptor> {
        BTreeMap::from([(0, INPUT), (1, OUTPUT), (2, OUTPUT)].map(|(fd, object)| {
            self.retain(object);
            (fd, Descriptor { object, owner: None, closes_on_exec: false })
        }))
    }

    fn add_object(&mut self, kind: DescriptorKind, process: ProcessId, flags: i32) -> ObjectId {
        self.last_object += 1;
        let id = self.last_object;
        let object = Object {
            kind,
            process,
            flags,
            ready: 0,
            alarm_ns: None,
            watchers: Vec::new(),
            timeouts_ns: [0; 2],
            signal_owner: None,
            waker: self.waker(process, Wakeup::Object(id)),
            references: 0,
        };
        self.objects.insert(id, object);
        self.refresh(id);
        id
    }

    /// Adds an object that exists without a descriptor, until it is [released](Kernel::release).
    pub(super) fn hold(
        &mut self,
        kind: DescriptorKind,
        process: ProcessId,
        flags: i32,
    ) -> ObjectId {
        let id = self.add_object(kind, process, flags);
        self.retain(id);
        id
    }

    /// Keeps an object until it is [released](Kernel::release) once more.
    pub(super) fn retain(&mut self, id: ObjectId) {
        self.objects.entry(id).and_modify(|object| object.references += 1);
    }

    pub(super) fn retain_all(&mut self, ids: &[ObjectId]) {
        for id in ids {
            self.retain(*id);
        }
    }

    pub(super) fn release_all(&mut self, ids: &[ObjectId]) {
        for id in ids {
            self.release(*id);
        }
    }

    /// Makes a held object a standard stream of a new isolated process.
    pub(super) fn redirect(&mut self, process: ProcessId, fd: i32, object: ObjectId) {
        let own = self.processes[process].isolation.as_mut().expect("the process is isolated");
        let descriptor = Descriptor { object, owner: None, closes_on_exec: false };
        if let Some(old) = own.descriptors.insert(fd, descriptor) {
            self.release(old.object);
        }
    }

    pub(super) fn get(&mut self, id: ObjectId) -> Outcome<&mut Object> {
        self.objects.get_mut(&id).map_or_else(|| errno(libc::EBADF), Ok)
    }

    pub(super) fn close_all(&mut self, process: ProcessId) {
        let owned = match &mut self.processes[process].isolation {
            Some(own) => std::mem::take(&mut own.descriptors),
            None => self.descriptors.extract_if(.., |_, it| it.owner == Some(process)).collect(),
        };
        for Descriptor { object, .. } in owned.into_values() {
            self.release(object);
        }
    }

    pub(super) fn release(&mut self, id: ObjectId) {
        let Some(object) = self.objects.get_mut(&id) else { return };
        object.references -= 1;
        if object.references > 0 {
            return;
        }
        let Some(Object { kind, process, watchers, alarm_ns, flags, .. }) =
            self.objects.remove(&id)
        else {
            return;
        };
        if let Some(at_ns) = alarm_ns {
            self.alarms.remove(&(at_ns, id));
        }
        for (epoll, fd) in watchers {
            self.unwatch(epoll, (id, fd));
        }
        match kind {
            DescriptorKind::File(file) => self.close_file(process, id, &file, flags),
            DescriptorKind::Socket(socket) => self.close_socket(id, *socket),
            DescriptorKind::Pipe(end) => self.close_pipe(process, id, end),
            DescriptorKind::Inotify(_) => self.close_inotify(process, id),
            DescriptorKind::Timer(_) => _ = self.timers.remove(&id),
            DescriptorKind::Epoll(_) => self
                .objects
                .values_mut()
                .for_each(|it| it.watchers.retain(|(epoll, _)| *epoll != id)),
            DescriptorKind::Signals(_) => _ = self.signal_readers.remove(&id),
            DescriptorKind::Output(_)
            | DescriptorKind::Null
            | DescriptorKind::Random
            | DescriptorKind::Counter(_)
            | DescriptorKind::Zero
            | DescriptorKind::Process(_) => {}
        }
    }
}

impl Sys<'_> {
    pub(super) fn table(&self) -> &BTreeMap<i32, Descriptor> {
        self.process().isolation.as_ref().map_or(&self.descriptors, |own| &own.descriptors)
    }

    fn table_mut(&mut self) -> &mut BTreeMap<i32, Descriptor> {
        let (process, kernel) = (self.process_id(), &mut **self);
        let own = kernel.processes[process].isolation.as_mut();
        own.map_or(&mut kernel.descriptors, |own| &mut own.descriptors)
    }

    /// Returns whether the caller's table has this number, for any process.
    pub fn is_open(&self, fd: i32) -> bool {
        self.table().contains_key(&fd)
    }

    /// Creates an object, and returns a descriptor for it.
    pub(super) fn add(&mut self, kind: DescriptorKind, flags: i32) -> Outcome {
        self.check_descriptor_limit()?;
        let process = self.process_id();
        // Libraries keep these in statics: tokio a socket pair for signals, and others the entropy device.
        let is_shared = match &kind {
            DescriptorKind::Socket(socket) => socket.is_paired(),
            DescriptorKind::Pipe(end) => self.named_pipe(*end).is_none(),
            other => matches!(
                other,
                DescriptorKind::Random | DescriptorKind::Null | DescriptorKind::Zero
            ),
        };
        let (id, fd) =
            (self.add_object(kind, process, flags & !libc::O_CLOEXEC), self.next_number());
        self.describe(fd, id, (!is_shared).then_some(process), flags)
    }

    /// Gives a held object its first descriptor.
    pub(super) fn add_held(&mut self, id: ObjectId, flags: i32) -> Outcome {
        let (process, fd) = (self.process_id(), self.next_number());
        let object = self.get(id)?;
        (object.process, object.references) = (process, 0);
        object.flags |= flags & libc::O_NONBLOCK;
        self.describe(fd, id, Some(process), flags)
    }

    /// Returns a new descriptor for an object that the caller has received.
    pub(super) fn add_received(&mut self, id: ObjectId, flags: i32) -> Outcome {
        self.check_descriptor_limit()?;
        let fd = self.next_number();
        self.describe(fd, id, Some(self.process_id()), flags)
    }

    /// Returns the table of a new child.
    pub(super) fn copy_descriptors(&mut self) -> BTreeMap<i32, Descriptor> {
        let table = self.table().clone();
        for descriptor in table.values() {
            self.retain(descriptor.object);
        }
        table
    }

    pub(super) fn close_for_exec(&mut self) {
        let closed = self.table().iter().filter(|(_, it)| it.closes_on_exec);
        for fd in closed.map(|(fd, _)| *fd).collect::<Vec<_>>() {
            let _ = self.close(fd);
        }
    }

    pub(super) fn close_range(&mut self, [first, last]: [u32; 2], flags: u32) -> Outcome {
        if first > last || flags & !(libc::CLOSE_RANGE_UNSHARE | libc::CLOSE_RANGE_CLOEXEC) != 0 {
            return errno(libc::EINVAL);
        }
        let open = self.table().keys().filter(|fd| (first..=last).contains(&(**fd as u32)));
        for fd in open.copied().collect::<Vec<_>>() {
            if flags & libc::CLOSE_RANGE_CLOEXEC == 0 {
                self.close(fd)?;
            } else {
                *self.closes_on_exec(fd)? = true;
            }
        }
        Ok(0)
    }

    /// Creates two connected objects, or none. `add` gets the other object, and whether this is the first.
    pub(super) fn add_two(
        &mut self,
        add: impl Fn(&mut Sys, ObjectId, bool) -> Outcome,
    ) -> Outcome<[i32; 2]> {
        let id = self.last_object + 1;
        let first = add(self, id + 1, true)? as i32;
        let second = add(self, id, false).or_else(|error| self.close(first).and(Err(error)))?;
        self.refresh(id);
        Ok([first, second as i32])
    }

    fn descriptor_limit(&self) -> usize {
        let limits = &self.process().attributes.limits;
        limits.get(&libc::RLIMIT_NOFILE).map_or(OPEN_MAX, |[soft, _]| *soft as usize)
    }

    pub fn check_descriptor_limit(&self) -> Outcome<()> {
        let process = self.process_id();
        let is_own = |(fd, it): &(&i32, &Descriptor)| {
            if self.is_isolated() {
                return (**fd as usize) < self.descriptor_limit();
            }
            **fd < FIRST || it.owner.unwrap_or(self.objects[&it.object].process) == process
        };
        let (limit, open) = (self.descriptor_limit(), self.table().len());
        if open >= OPEN_MAX || open >= limit && self.table().iter().filter(is_own).count() >= limit
        {
            return errno(libc::EMFILE);
        }
        Ok(())
    }

    fn free_number(&self, mut fd: i32) -> i32 {
        while self.table().contains_key(&fd) || self.process().aliases.contains_key(&fd) {
            fd += 1;
        }
        fd
    }

    fn next_number(&mut self) -> i32 {
        if let Some(own) = &mut self.process_mut().isolation {
            return own.numbers.lowest(&own.descriptors);
        }
        let next = self.last_descriptor + 1;
        let wraps = self.reuses_descriptors && next >= libc::FD_SETSIZE as i32;
        let fd = self.free_number(if wraps { FIRST } else { next });
        self.last_descriptor = self.last_descriptor.max(fd);
        fd
    }

    fn describe(
        &mut self,
        fd: i32,
        object: ObjectId,
        owner: Option<ProcessId>,
        flags: i32,
    ) -> Outcome {
        self.get(object)?.references += 1;
        self.table_mut()
            .insert(fd, Descriptor { object, owner, closes_on_exec: flags & libc::O_CLOEXEC != 0 });
        Ok(fd as usize)
    }

    pub(super) fn closes_on_exec(&mut self, fd: i32) -> Outcome<&mut bool> {
        let fd = self.process().aliases.get(&fd).copied().unwrap_or(fd);
        self.table_mut()
            .get_mut(&fd)
            .map_or_else(|| errno(libc::EBADF), |it| Ok(&mut it.closes_on_exec))
    }

    /// Returns the object that a descriptor of the calling process refers to.
    pub fn object(&self, fd: i32) -> Outcome<ObjectId> {
        let process = self.process_id();
        let fd = self.processes[process].aliases.get(&fd).copied().unwrap_or(fd);
        match self.table().get(&fd) {
            Some(it) if it.owner.is_none_or(|owner| owner == process) || self.is_isolated() => {
                Ok(it.object)
            }
            Some(_) => escape(format!(
                "descriptor {fd} belongs to another simulated process: a static shares it"
            )),
            None if (0..FIRST).contains(&fd) && !self.is_isolated() => {
                escape(format!("descriptor {fd} is real: it was opened outside the simulation"))
            }
            None => errno(libc::EBADF),
        }
    }

    pub(super) fn kind(&mut self, fd: i32) -> Outcome<&mut DescriptorKind> {
        let id = self.object(fd)?;
        Ok(&mut self.get(id)?.kind)
    }

    pub(super) fn close(&mut self, fd: i32) -> Outcome {
        let object = self.object(fd)?;
        // How a socket closes depends on what has arrived.
        self.settle();
        self.release_process_locks(fd);
        let is_standard = fd < FIRST && !self.is_isolated();
        let aliases = &mut self.process_mut().aliases;
        // A shared descriptor stays open for the other processes.
        let own = if is_standard || aliases.contains_key(&fd) {
            aliases.insert(fd, -1)
        } else {
            Some(fd)
        };
        if let Some(fd) = own {
            self.table_mut().remove(&fd);
            if let Some(own) = &mut self.process_mut().isolation {
                own.numbers.closed.insert(fd);
            }
            self.release(object);
        }
        Ok(0)
    }

    /// Duplicates `fd` to a free number from `lowest` on.
    pub(super) fn duplicate(&mut self, fd: i32, lowest: i32, flags: i32) -> Outcome {
        if lowest as usize >= self.descriptor_limit() {
            return errno(libc::EINVAL);
        }
        self.check_descriptor_limit()?;
        let (object, new) = (self.object(fd)?, self.next_number());
        if new < lowest {
            return self.duplicate_to(fd, self.free_number(lowest), flags);
        }
        self.describe(new, object, Some(self.process_id()), flags)
    }

    /// Adds a descriptor for an object that exists.
    pub(super) fn add_descriptor(&mut self, object: ObjectId, flags: i32) -> Outcome {
        let new = self.next_number();
        self.describe(new, object, Some(self.process_id()), flags)
    }

    pub(super) fn duplicate_to(&mut self, fd: i32, new: i32, flags: i32) -> Outcome {
        if fd == new || flags & !libc::O_CLOEXEC != 0 {
            return errno(libc::EINVAL);
        }
        let (object, process) = (self.object(fd)?, self.process_id());
        if self.is_isolated() {
            if new as usize >= self.descriptor_limit().min(OPEN_MAX) {
                return errno(libc::EBADF);
            }
            if self.is_open(new) {
                self.close(new)?;
            }
            return self.describe(new, object, Some(process), flags);
        }
        if new as usize >= self.descriptor_limit().max(self.last_descriptor as usize + 1) {
            return errno(libc::EBADF);
        }
        let is_alias = self.process().aliases.contains_key(&new);
        if self.object(new).is_ok_and(|old| is_alias || self.objects[&old].process == process) {
            self.close(new)?;
        } else {
            self.check_descriptor_limit()?;
        }
        let hidden = self.free_number(FIRST_HIDDEN);
        self.describe(hidden, object, Some(process), flags)?;
        self.process_mut().aliases.insert(new, hidden);
        Ok(new as usize)
    }
}
