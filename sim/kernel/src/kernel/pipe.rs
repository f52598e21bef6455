//! Pipes.

use std::collections::VecDeque;

use super::descriptor::{CREATION_FLAGS, Kind, Object, ObjectId};
use super::guest::Sink;
use super::io::Buffers;
use super::poll::{ERROR, HUNG_UP, READABLE, WRITABLE};
use super::process::ProcessId;
use super::{Kernel, Outcome, Sys, errno, escape};
use crate::raw::Arg;

/// The default and the maximum capacity of a pipe in bytes, as on Linux.
const CAPACITY: usize = 65_536;
const CAPACITY_MAX: usize = 1 << 20;

pub(super) struct End {
    pub(super) peer: ObjectId,
    is_reader: bool,
    capacity: usize,
    /// Empty at the end that writes.
    unread: VecDeque<u8>,
}

impl Kernel {
    fn pipe_end(&mut self, id: ObjectId) -> Outcome<&mut End> {
        match &mut self.get(id)?.kind {
            Kind::Pipe(end) => Ok(end),
            _ => errno(libc::EBADF),
        }
    }

    /// Lets a new isolated process read requests from its standard input, and answer on its standard output.
    pub fn expect_requests(&mut self, process: ProcessId) {
        let end = |peer, is_reader| {
            Kind::Pipe(End { peer, is_reader, capacity: CAPACITY, unread: VecDeque::new() })
        };
        let writer = self.hold(end(self.last_object + 2, false), process, libc::O_WRONLY);
        let reader = self.hold(end(writer, true), process, libc::O_RDONLY);
        let answers = self.hold(Kind::Output(Sink::Answers), process, libc::O_WRONLY);
        self.redirect(process, 0, reader);
        self.redirect(process, 1, answers);
        self.processes[process].input = Some(writer);
    }

    /// Writes to the standard input of such a process. Returns false unless all of `bytes` fit.
    pub fn send_request(&mut self, process: ProcessId, bytes: &[u8]) -> bool {
        let buffers = Buffers::owned(bytes.to_vec().into());
        let written = self.processes[process].input.map(|id| self.write_pipe(id, &buffers, 0));
        matches!(written, Some(Ok(len)) if len == bytes.len())
    }

    /// Returns whether a process has read all that [`Kernel::send_request`] has sent to it.
    #[doc(hidden)]
    pub fn has_read_all_requests(&mut self, process: ProcessId) -> bool {
        self.processes[process].input.is_some_and(|id| matches!(self.pipe_len(id), Ok(0)))
    }

    pub(super) fn pipe_events(&self, end: &End) -> u32 {
        match self.objects.get(&end.peer) {
            peer if end.is_reader => {
                (READABLE * u32::from(!end.unread.is_empty()))
                    | (HUNG_UP * u32::from(peer.is_none()))
            }
            Some(Object { kind: Kind::Pipe(reader), .. }) => {
                WRITABLE * u32::from(reader.unread.len() + libc::PIPE_BUF <= end.capacity)
            }
            _ => WRITABLE | ERROR,
        }
    }

    pub(super) fn pipe_len(&mut self, id: ObjectId) -> Outcome {
        let ends = [id, self.pipe_end(id)?.peer];
        Ok(ends.into_iter().map(|id| self.pipe_end(id).map_or(0, |end| end.unread.len())).sum())
    }

    pub(super) fn pipe_capacity(&mut self, id: ObjectId) -> Outcome {
        Ok(self.pipe_end(id)?.capacity)
    }

    pub(super) fn resize_pipe(&mut self, id: ObjectId, size: u32) -> Outcome {
        let capacity = (size as usize).max(libc::PIPE_BUF).next_power_of_two();
        if capacity < self.pipe_len(id)? {
            return errno(libc::EBUSY);
        }
        if capacity > CAPACITY_MAX {
            return errno(libc::EPERM);
        }
        for id in [id, self.pipe_end(id)?.peer] {
            if let Ok(end) = self.pipe_end(id) {
                end.capacity = capacity;
                self.refresh(id);
            }
        }
        Ok(capacity)
    }

    pub(super) fn read_pipe(&mut self, id: ObjectId, buffers: &Buffers) -> Outcome {
        let end = self.pipe_end(id)?;
        let (len, peer) = (buffers.scatter(end.unread.make_contiguous())?, end.peer);
        end.unread.drain(..len);
        self.refresh(peer);
        if len == 0 && self.objects.contains_key(&peer) { errno(libc::EAGAIN) } else { Ok(len) }
    }

    pub(super) fn write_pipe(&mut self, id: ObjectId, buffers: &Buffers, start: usize) -> Outcome {
        let peer = self.pipe_end(id)?.peer;
        let Ok(reader) = self.pipe_end(peer) else { return errno(libc::EPIPE) };
        let rest = buffers.len() - start;
        let len = rest.min(reader.capacity - reader.unread.len());
        // A write of up to PIPE_BUF bytes is atomic.
        if len < rest.min(libc::PIPE_BUF) {
            return errno(libc::EAGAIN);
        }
        reader.unread.extend(&buffers.gather_range(start..start + len)?[..]);
        self.refresh_with_edge(peer, READABLE);
        Ok(len)
    }
}

impl Sys<'_> {
    pub(super) fn pipe(&mut self, descriptors: Arg, flags: i32) -> Outcome {
        match flags & !CREATION_FLAGS {
            0 => {}
            libc::O_DIRECT => return escape("a pipe of packets is not simulated"),
            _ => return errno(libc::EINVAL),
        }
        descriptors.write(self.add_two(|sys, peer, is_reader| {
            let end = End { peer, is_reader, capacity: CAPACITY, unread: VecDeque::new() };
            sys.add(
                Kind::Pipe(end),
                flags | if is_reader { libc::O_RDONLY } else { libc::O_WRONLY },
            )
        })?)?;
        Ok(0)
    }
}
