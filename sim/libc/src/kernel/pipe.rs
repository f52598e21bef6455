//! Communication within a process: eventfd counters, pipes and socket pairs.

use std::collections::VecDeque;

use super::descriptor::{Kind, ObjectId};
use super::io::Buffers;
use super::poll::{ENDED, READABLE, WRITABLE};
use super::{Kernel, Outcome, Sys, errno};
use crate::raw::Arg;

/// The capacity of a pipe in bytes, as on Linux.
const CAPACITY: usize = 65_536;

/// An eventfd.
pub(super) struct Counter {
    value: u64,
    is_semaphore: bool,
}

impl Counter {
    pub(super) fn ready(&self) -> u32 {
        if self.value > 0 { READABLE | WRITABLE } else { WRITABLE }
    }
}

/// One end of a pipe or a socket pair.
pub(super) struct End {
    peer: ObjectId,
    unread: VecDeque<u8>,
    /// Whether the peer has stopped writing.
    has_ended: bool,
}

impl Kernel {
    fn pipe_end(&mut self, id: ObjectId) -> Option<&mut End> {
        match &mut self.objects.get_mut(&id)?.kind {
            Kind::Pipe(end) => Some(end),
            _ => None,
        }
    }

    pub(super) fn pipe_peer(&mut self, id: ObjectId) -> Option<ObjectId> {
        self.pipe_end(id).map(|end| end.peer)
    }

    pub(super) fn pipe_ready(&self, end: &End) -> u32 {
        let peer = self.objects.get(&end.peer).map(|peer| &peer.kind);
        let is_full = matches!(peer, Some(Kind::Pipe(peer)) if peer.unread.len() >= CAPACITY);
        let incoming =
            if end.has_ended { ENDED } else { READABLE * u32::from(!end.unread.is_empty()) };
        if is_full { incoming } else { incoming | WRITABLE }
    }

    pub(super) fn close_pipe(&mut self, end: &End) {
        self.end_input(end.peer);
    }

    pub(super) fn shut_pipe(&mut self, id: ObjectId) {
        if let Some(peer) = self.pipe_peer(id) {
            self.end_input(peer);
        }
    }

    fn end_input(&mut self, id: ObjectId) {
        if let Some(end) = self.pipe_end(id) {
            end.has_ended = true;
            self.refresh(id);
        }
    }

    pub(super) fn read_pipe(&mut self, id: ObjectId, buffers: &Buffers) -> Outcome {
        let Some(end) = self.pipe_end(id) else { return errno(libc::EBADF) };
        if end.unread.is_empty() && !end.has_ended {
            return errno(libc::EAGAIN);
        }
        let (len, peer) = (buffers.scatter(end.unread.make_contiguous())?, end.peer);
        end.unread.drain(..len);
        self.refresh(peer);
        Ok(len)
    }

    pub(super) fn write_pipe(&mut self, id: ObjectId, bytes: &[u8]) -> Outcome {
        let Some(peer) = self.pipe_peer(id) else { return errno(libc::EBADF) };
        let Some(end) = self.pipe_end(peer).filter(|end| !end.has_ended) else {
            return errno(libc::EPIPE);
        };
        let len = bytes.len().min(CAPACITY - end.unread.len());
        if len == 0 && !bytes.is_empty() {
            return errno(libc::EAGAIN);
        }
        end.unread.extend(&bytes[..len]);
        self.refresh(peer);
        self.notify(peer);
        Ok(len)
    }

    fn counter(&mut self, id: ObjectId) -> Outcome<&mut Counter> {
        match &mut self.get(id)?.kind {
            Kind::Counter(counter) => Ok(counter),
            _ => errno(libc::EINVAL),
        }
    }

    pub(super) fn read_counter(&mut self, id: ObjectId, buffers: &Buffers) -> Outcome {
        let counter = self.counter(id)?;
        let taken = if counter.is_semaphore { counter.value.min(1) } else { counter.value };
        if taken == 0 {
            return errno(libc::EAGAIN);
        }
        counter.value -= taken;
        buffers.scatter(&taken.to_ne_bytes())
    }

    pub(super) fn write_counter(&mut self, id: ObjectId, bytes: &[u8]) -> Outcome {
        let Some(added) = bytes.first_chunk() else { return errno(libc::EINVAL) };
        let counter = self.counter(id)?;
        counter.value = counter.value.saturating_add(u64::from_ne_bytes(*added));
        self.refresh(id);
        // Every write is an edge. mio relies on that, and never reads the counter.
        self.notify(id);
        Ok(added.len())
    }
}

impl Sys {
    pub(super) fn eventfd(&mut self, value: i32, flags: i32) -> Outcome {
        let counter = Counter {
            value: (value as u32).into(),
            is_semaphore: flags & libc::EFD_SEMAPHORE != 0,
        };
        self.add(Kind::Counter(counter), libc::O_RDWR | flags & libc::O_NONBLOCK)
    }

    /// Creates a pipe or a socket pair. Both are byte streams in both directions.
    pub(super) fn pipe(&mut self, descriptors: Arg, flags: i32) -> Outcome {
        descriptors.write(self.add_pair(flags)?)?;
        Ok(0)
    }

    pub(super) fn add_pair(&mut self, flags: i32) -> Outcome<[i32; 2]> {
        let first = self.last_object + 1;
        let mut add = |peer| {
            let end = End { peer, unread: VecDeque::new(), has_ended: false };
            self.add(Kind::Pipe(end), libc::O_RDWR | flags & libc::O_NONBLOCK).map(|fd| fd as i32)
        };
        Ok([add(first + 1)?, add(first)?])
    }
}
