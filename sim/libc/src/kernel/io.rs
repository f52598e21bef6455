//! Reads and writes on any kind of descriptor, and the capture of standard output.

use bytes::Bytes;

use super::descriptor::{Kind, OUTPUT, ObjectId};
use super::poll::READABLE;
use super::scheduler::{Deadline, Wait};
use super::{Failure, Outcome, Sys, errno, now_ns};
use crate::outcome::LogLine;
use crate::raw::Arg;

/// Maximum size of the captured output, in bytes. The oldest half is dropped beyond it.
const LOG_BYTES_MAX: usize = 8 << 20;
/// Maximum number of buffers in one call, as on Linux.
const BUFFERS_MAX: usize = 1024;

/// The caller's buffers, each as its address and length.
pub(super) struct Buffers(Vec<[Arg; 2]>);

impl Buffers {
    pub(super) fn one(address: Arg, len: Arg) -> Buffers {
        Buffers(vec![[address, len]])
    }

    /// Reads an array of `iovec`.
    pub(super) fn many(array: Arg, count: Arg) -> Outcome<Buffers> {
        if count.size() > BUFFERS_MAX {
            return errno(libc::EINVAL);
        }
        let buffers = (0..count.size()).map(|index| array.at::<[Arg; 2]>(index).read());
        Ok(Buffers(buffers.collect::<Result<_, _>>()?))
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|[_, len]| len.size()).sum()
    }

    pub(super) fn gather(&self) -> Outcome<Bytes> {
        let mut bytes = Vec::with_capacity(self.len());
        for [address, len] in &self.0 {
            address.read_into(len.size(), &mut bytes)?;
        }
        Ok(bytes.into())
    }

    /// Copies as much of `bytes` as fits, and returns how much that is.
    pub(super) fn scatter(&self, bytes: &[u8]) -> Outcome {
        let mut rest = bytes;
        for [address, len] in &self.0 {
            let part;
            (part, rest) = rest.split_at(len.size().min(rest.len()));
            address.write_bytes(part)?;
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

impl Sys {
    pub(super) fn read(&mut self, fd: i32, buffers: &Buffers, offset: Option<u64>) -> Outcome {
        let id = self.object(fd)?;
        match (&self.get(id)?.kind, offset) {
            (Kind::File(_), _) => self.read_file(id, buffers, offset),
            (Kind::Directory(_), _) => errno(libc::EISDIR),
            (Kind::Null, _) => Ok(0),
            (Kind::Random, _) => buffers.scatter(&self.random(buffers.len())),
            (_, Some(_)) => errno(libc::ESPIPE),
            (Kind::Counter(_), None) => {
                self.blocking(id, Direction::In, 0, |sys| sys.read_counter(id, buffers))
            }
            (_, None) => self.receive(fd, buffers, 0, [Arg::NULL; 2]),
        }
    }

    pub(super) fn write(&mut self, fd: i32, buffers: &Buffers, offset: Option<u64>) -> Outcome {
        let id = match self.object(fd) {
            Ok(OUTPUT) => return self.print(buffers),
            Err(_) if self.wakes_ended_listener(fd, buffers.len()) => return Ok(buffers.len()),
            id => id?,
        };
        match (&self.get(id)?.kind, offset) {
            (Kind::File(_), _) => self.write_file(id, buffers.gather()?, offset),
            (Kind::Directory(_), _) => errno(libc::EBADF),
            (Kind::Null | Kind::Random, _) => Ok(buffers.len()),
            (_, Some(_)) => errno(libc::ESPIPE),
            (Kind::Counter(_), None) => self.write_counter(id, &buffers.gather()?),
            (_, None) => self.send(fd, buffers, 0, Arg::NULL),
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
            if matches!(direction, Direction::In) {
                // A reader may take a short read for an empty queue. So whatever remains is a new edge for epoll.
                self.get(id)?.ready &= !READABLE;
            }
            self.refresh(id);
            let would_block = matches!(outcome, Err(Failure::Errno(libc::EAGAIN)));
            if !(would_block && blocks && self.wait_or_restart(Wait::Object(id), deadline)?) {
                return outcome;
            }
        }
    }

    /// Captures a write to standard output or error. It takes no time, so that logging does not change a run.
    fn print(&mut self, buffers: &Buffers) -> Outcome {
        self.add_to_log(String::from_utf8_lossy(&buffers.gather()?).into_owned());
        self.thread().free_calls = 0;
        self.is_free = true;
        Ok(buffers.len())
    }

    pub(super) fn add_to_log(&mut self, text: String) {
        let line = LogLine { at_ns: now_ns(), host: self.host(), text };
        let size = |line: &LogLine| line.text.len() + size_of::<LogLine>();
        self.log_bytes += size(&line);
        self.log.push(line);
        if self.log_bytes > LOG_BYTES_MAX {
            let half = self.log.len().div_ceil(2);
            self.log_bytes -= self.log.drain(..half).map(|line| size(&line)).sum::<usize>();
        }
    }
}
