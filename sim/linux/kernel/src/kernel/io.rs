//! Reads and writes on any kind of descriptor, and the capture of standard output.

use std::ops::Range;

use bytes::Bytes;

use super::descriptor::{DescriptorKind, ObjectId};
use super::guest::Sink;
use super::poll::{ALWAYS, READABLE, WRITABLE};
use super::scheduler::{Deadline, Wait};
use super::{Failure, Outcome, Sys, errno};
use crate::raw::Arg;

/// Maximum number of buffers in one call, as on Linux.
const BUFFERS_MAX: usize = 1024;
/// Maximum number of bytes that one call transfers, as on Linux.
pub(super) const TRANSFER_MAX: usize = 0x7fff_f000;
/// No architecture gives a process more bytes of addresses.
const ADDRESS_SPACE: usize = 1 << 56;

/// The memory that a call reads or fills.
pub(super) struct Buffers {
    /// The caller's buffers, each as its address and length.
    parts: Vec<(Arg, usize)>,
    /// Bytes that the kernel itself writes.
    owned: Option<Bytes>,
    /// The objects that a Unix socket passes with the first byte.
    pub(super) rights: Vec<ObjectId>,
}

impl Buffers {
    pub(super) fn one(address: Arg, len: Arg) -> Outcome<Buffers> {
        if len.size() < ADDRESS_SPACE {
            Ok(Buffers::clamped(address, len))
        } else {
            errno(libc::EFAULT)
        }
    }

    /// Accepts any length, as `recv` does.
    pub(super) fn clamped(address: Arg, len: Arg) -> Buffers {
        Buffers {
            parts: vec![(address, len.size().min(TRANSFER_MAX))],
            owned: None,
            rights: Vec::new(),
        }
    }

    pub(super) fn owned(bytes: Bytes) -> Buffers {
        Buffers { parts: Vec::new(), owned: Some(bytes), rights: Vec::new() }
    }

    /// Reads an array of `iovec`.
    pub(super) fn many(array: Arg, count: Arg) -> Outcome<Buffers> {
        if count.size() > BUFFERS_MAX {
            return errno(libc::EINVAL);
        }
        let (mut parts, mut room) = (Vec::with_capacity(count.size()), TRANSFER_MAX);
        for index in 0..count.size() {
            let [address, len] = array.at::<[Arg; 2]>(index).read::<[Arg; 2]>()?;
            if len.size() >= ADDRESS_SPACE {
                return errno(if len.long() < 0 { libc::EINVAL } else { libc::EFAULT });
            }
            parts.push((address, len.size().min(room)));
            room = room.saturating_sub(len.size());
        }
        Ok(Buffers { parts, owned: None, rights: Vec::new() })
    }

    pub(super) fn len(&self) -> usize {
        let owned = self.owned.as_ref().map_or(0, Bytes::len);
        self.parts.iter().fold(owned, |sum, (_, len)| sum + len)
    }

    pub(super) fn is_aligned(&self, unit: usize) -> bool {
        let mut used = self.parts.iter().filter(|(_, len)| *len > 0);
        self.len().is_multiple_of(unit)
            && used.all(|(at, len)| at.size().is_multiple_of(unit) && len.is_multiple_of(unit))
    }

    /// Fails if copying would, so that a transfer in several steps does not fail halfway.
    pub(super) fn check_addresses(&self) -> Outcome<()> {
        let has_null = self.parts.iter().any(|&(at, len)| at == Arg::NULL && len > 0);
        if has_null { errno(libc::EFAULT) } else { Ok(()) }
    }

    pub(super) fn gather(&self) -> Outcome<Bytes> {
        self.gather_range(0..self.len())
    }

    pub(super) fn gather_range(&self, range: Range<usize>) -> Outcome<Bytes> {
        if let Some(bytes) = &self.owned {
            return Ok(bytes.slice(range));
        }
        let (mut bytes, mut start) = (Vec::with_capacity(range.len()), range.start);
        for &(address, len) in &self.parts {
            let skipped = start.min(len);
            start -= skipped;
            let taken = (len - skipped).min(range.len() - bytes.len());
            address.at::<u8>(skipped).read_into(taken, &mut bytes)?;
        }
        Ok(bytes.into())
    }

    /// Copies as much of `bytes` as fits, and returns how much that is.
    pub(super) fn scatter(&self, bytes: &[u8]) -> Outcome {
        self.scatter_at(0, bytes)
    }

    /// Like [`Buffers::scatter`], but leaves the first `start` bytes of the buffers as they are.
    pub(super) fn scatter_at(&self, mut start: usize, bytes: &[u8]) -> Outcome {
        let mut rest = bytes;
        for &(address, len) in &self.parts {
            let skipped = start.min(len);
            start -= skipped;
            let part;
            (part, rest) = rest.split_at((len - skipped).min(rest.len()));
            address.at::<u8>(skipped).write_bytes(part)?;
        }
        Ok(bytes.len() - rest.len())
    }
}

/// The direction of a transfer. It indexes an object's timeouts.
#[derive(Clone, Copy)]
pub(super) enum Direction {
    In,
    Out,
}

/// A transfer that has moved `done` bytes returns their number instead of an error.
pub(super) fn partial(outcome: Outcome, done: usize) -> Outcome {
    match outcome {
        Err(Failure::Errno(_) | Failure::Restart) if done > 0 => Ok(done),
        outcome => outcome,
    }
}

impl Sys<'_> {
    pub(super) fn read(&mut self, fd: i32, buffers: &Buffers, offset: Option<u64>) -> Outcome {
        let id = self.object(fd)?;
        let object = self.get(id)?;
        match (&object.kind, offset) {
            (DescriptorKind::File(_), _) => self.read_file(fd, buffers, offset),
            (_, None) if object.flags & libc::O_ACCMODE == libc::O_WRONLY => errno(libc::EBADF),
            (DescriptorKind::Null | DescriptorKind::Output(_), _) => Ok(0),
            (DescriptorKind::Zero, _) => buffers.scatter(&vec![0; buffers.len()]),
            (DescriptorKind::Random, _) => buffers.scatter(&self.random(buffers.len())),
            (_, Some(_)) => errno(libc::ESPIPE),
            (DescriptorKind::Epoll(_) | DescriptorKind::Process(_), None) => errno(libc::EINVAL),
            (DescriptorKind::Counter(_), None) => {
                self.blocking(id, Direction::In, 0, |sys| sys.read_counter(id, buffers))
            }
            (DescriptorKind::Timer(_), None) => {
                self.blocking(id, Direction::In, 0, |sys| sys.read_timer(id, buffers))
            }
            (&DescriptorKind::Signals(set), None) => {
                self.blocking(id, Direction::In, 0, |sys| sys.read_signals(id, set, buffers))
            }
            (DescriptorKind::Inotify(_), None) => {
                self.blocking(id, Direction::In, 0, |sys| sys.read_inotify(id, buffers))
            }
            _ if buffers.len() == 0 => Ok(0),
            (DescriptorKind::Pipe(_), None) => {
                self.blocking(id, Direction::In, 0, |sys| sys.read_pipe(id, buffers))
            }
            (DescriptorKind::Socket(_), None) => self.receive(fd, buffers, 0, [Arg::NULL; 2]),
        }
    }

    pub(super) fn write(&mut self, fd: i32, buffers: &Buffers, offset: Option<u64>) -> Outcome {
        let id = self.object(fd)?;
        let object = self.get(id)?;
        match (&object.kind, offset) {
            (DescriptorKind::File(_), _) => self.write_file(fd, buffers, offset, 0),
            (&DescriptorKind::Output(sink), _) => self.print(sink, buffers),
            (_, None) if object.flags & libc::O_ACCMODE == libc::O_RDONLY => errno(libc::EBADF),
            (DescriptorKind::Null | DescriptorKind::Zero | DescriptorKind::Random, _) => {
                Ok(buffers.len())
            }
            (_, Some(_)) => errno(libc::ESPIPE),
            (
                DescriptorKind::Epoll(_)
                | DescriptorKind::Timer(_)
                | DescriptorKind::Signals(_)
                | DescriptorKind::Inotify(_)
                | DescriptorKind::Process(_),
                None,
            ) => errno(libc::EINVAL),
            (DescriptorKind::Counter(_), None) => self
                .blocking(id, Direction::Out, 0, |sys| sys.write_counter(id, &buffers.gather()?)),
            (DescriptorKind::Pipe(_), None) if buffers.len() == 0 => Ok(0),
            (DescriptorKind::Pipe(_), None) => {
                self.write_whole(id, 0, buffers.len(), |sys, sent| {
                    sys.write_pipe(id, buffers, sent)
                })
            }
            (DescriptorKind::Socket(_), None) => self.send(fd, buffers, 0, [Arg::NULL; 2]),
        }
    }

    /// Serves `preadv2` and `pwritev2`.
    pub(super) fn transfer_with_flags(
        &mut self,
        direction: Direction,
        [fd, array, count, offset, _, flags]: [Arg; 6],
    ) -> Outcome {
        let offset = (offset.long() != -1).then_some(offset.long() as u64);
        self.read_or_write(direction, fd.int(), &Buffers::many(array, count)?, offset, flags.int())
    }

    /// Reads or writes with `RWF_` flags.
    pub(super) fn read_or_write(
        &mut self,
        direction: Direction,
        fd: i32,
        buffers: &Buffers,
        offset: Option<u64>,
        flags: i32,
    ) -> Outcome {
        // Callers expect this for RWF_NOWAIT and for newer flags.
        if flags & !(libc::RWF_HIPRI | libc::RWF_DSYNC | libc::RWF_SYNC | libc::RWF_APPEND) != 0 {
            return errno(libc::EOPNOTSUPP);
        }
        let as_if = |given, flag| if flags & given == 0 { 0 } else { flag };
        let flags = as_if(libc::RWF_DSYNC | libc::RWF_SYNC, libc::O_DSYNC)
            | as_if(libc::RWF_APPEND, libc::O_APPEND);
        match (direction, self.kind(fd)?) {
            (Direction::In, _) => self.read(fd, buffers, offset),
            (Direction::Out, DescriptorKind::File(_)) => {
                self.write_file(fd, buffers, offset, flags)
            }
            (Direction::Out, _) => self.write(fd, buffers, offset),
        }
    }

    /// Repeats `attempt` while it would block, unless the object or the call's `flags` forbid blocking.
    pub(super) fn blocking<T>(
        &mut self,
        id: ObjectId,
        direction: Direction,
        flags: i32,
        mut attempt: impl FnMut(&mut Sys) -> Outcome<T>,
    ) -> Outcome<T> {
        let object = self.get(id)?;
        let blocks = object.blocks() && flags & libc::MSG_DONTWAIT == 0;
        let deadline = match object.timeouts_ns[direction as usize] {
            0 => Deadline::Never,
            ns => self.after(ns),
        };
        loop {
            let outcome = attempt(self);
            let new = self.refresh_with_edge(id, 0);
            if !(blocks && matches!(outcome, Err(Failure::Errno(libc::EAGAIN)))) {
                return outcome;
            }
            // The refresh itself may bring what the call waits for.
            let can_continue = new & (ALWAYS | [READABLE, WRITABLE][direction as usize]) != 0;
            if !can_continue && !self.wait_or_restart(Wait::Object(id), deadline)? {
                return outcome;
            }
        }
    }

    /// Calls `write` with the count so far until it has taken `len` bytes, or may not block any longer.
    pub(super) fn write_whole(
        &mut self,
        id: ObjectId,
        flags: i32,
        len: usize,
        mut write: impl FnMut(&mut Sys, usize) -> Outcome,
    ) -> Outcome {
        let mut sent = 0;
        let outcome = self.blocking(id, Direction::Out, flags, |sys| {
            sent += write(sys, sent)?;
            if sent < len { errno(libc::EAGAIN) } else { Ok(sent) }
        });
        partial(outcome, sent)
    }

    /// Captures a write to standard output or error. It takes no time, so that logging does not change a run.
    fn print(&mut self, sink: Sink, buffers: &Buffers) -> Outcome {
        self.guest.print(self, sink, &buffers.gather()?);
        self.thread().free_calls = 0;
        self.is_free = true;
        Ok(buffers.len())
    }
}
