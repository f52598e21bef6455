//! Pipes, with or without a name.

use std::collections::{BTreeSet, VecDeque};

use super::descriptor::{CREATION_FLAGS, DescriptorKind, ObjectId};
use super::fs::Node;
use super::guest::Sink;
use super::io::Buffers;
use super::poll::{ERROR, HUNG_UP, READABLE, WRITABLE};
use super::process::ProcessId;
use super::scheduler::{Deadline, Wait};
use super::{Kernel, Outcome, Sys, errno, escape};
use crate::raw::Arg;

/// The default and the maximum capacity of a pipe in bytes, as on Linux.
const CAPACITY: usize = 65_536;
const CAPACITY_MAX: usize = 1 << 20;

/// The open ends on one side of a pipe.
#[derive(Default)]
struct Side {
    ends: BTreeSet<ObjectId>,
    /// How many it has ever had.
    opens: u64,
}

pub(super) struct Pipe {
    capacity: usize,
    unread: VecDeque<u8>,
    readers: Side,
    writers: Side,
    /// The first process of its host and its file, if it has a name.
    file: Option<(ProcessId, Node)>,
}

#[derive(Clone, Copy)]
pub(super) struct End {
    pipe: ObjectId,
    reads: bool,
    writes: bool,
    /// The writers that were gone when it was opened. It reports a hang-up only after another has come.
    past_writers: u64,
}

impl Kernel {
    fn pipe_of(&mut self, id: ObjectId) -> Outcome<&mut Pipe> {
        let DescriptorKind::Pipe(End { pipe, .. }) = self.get(id)?.kind else {
            return errno(libc::EBADF);
        };
        Ok(self.pipes.get_mut(&pipe).expect("a pipe lasts as long as its ends"))
    }

    /// Returns an end of `pipe`, or of a new pipe, that must become the next object.
    fn next_end(&mut self, pipe: Option<ObjectId>, flags: i32) -> End {
        let id = self.last_object + 1;
        let key = pipe.unwrap_or(id);
        let pipe = self.pipes.entry(key).or_insert_with(|| Pipe {
            capacity: CAPACITY,
            unread: VecDeque::new(),
            readers: Side::default(),
            writers: Side::default(),
            file: None,
        });
        let reads = flags & libc::O_ACCMODE != libc::O_WRONLY;
        let writes = flags & libc::O_ACCMODE != libc::O_RDONLY;
        let past_writers = if pipe.writers.ends.is_empty() { pipe.writers.opens } else { 0 };
        for (side, is_on_it) in [(&mut pipe.readers, reads), (&mut pipe.writers, writes)] {
            if is_on_it {
                side.ends.insert(id);
                side.opens += 1;
            }
        }
        End { pipe: key, reads, writes, past_writers }
    }

    fn refresh_ends(&mut self, pipe: ObjectId, edge: u32) {
        let Some(Pipe { readers, writers, .. }) = self.pipes.get(&pipe) else { return };
        let ends = readers.ends.iter().map(|id| (*id, edge));
        for (id, edge) in ends.chain(writers.ends.iter().map(|id| (*id, 0))).collect::<Vec<_>>() {
            self.refresh_with_edge(id, edge);
        }
    }

    fn refresh_pipe_of(&mut self, id: ObjectId, edge: u32) {
        if let DescriptorKind::Pipe(end) = self.objects[&id].kind {
            self.refresh_ends(end.pipe, edge);
        }
    }

    pub(super) fn named_pipe(&self, end: End) -> Option<Node> {
        Some(self.pipes[&end.pipe].file?.1)
    }

    pub(super) fn close_pipe(&mut self, process: ProcessId, id: ObjectId, end: End) {
        let Some(pipe) = self.pipes.get_mut(&end.pipe) else { return };
        pipe.readers.ends.remove(&id);
        pipe.writers.ends.remove(&id);
        let file = pipe.file;
        if pipe.readers.ends.is_empty() && pipe.writers.ends.is_empty() {
            self.pipes.remove(&end.pipe);
        }
        self.refresh_ends(end.pipe, 0);
        if let Some((_, node)) = file {
            self.release_node(process, node);
        }
    }

    /// Lets a new isolated process read requests from its standard input, and answer on its standard output.
    pub fn expect_requests(&mut self, process: ProcessId) {
        let end = self.next_end(None, libc::O_WRONLY);
        let writer = self.hold(DescriptorKind::Pipe(end), process, libc::O_WRONLY);
        let end = self.next_end(Some(end.pipe), libc::O_RDONLY);
        let reader = self.hold(DescriptorKind::Pipe(end), process, libc::O_RDONLY);
        let answers = self.hold(DescriptorKind::Output(Sink::Answers), process, libc::O_WRONLY);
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
    pub fn has_read_all_requests(&mut self, process: ProcessId) -> bool {
        self.processes[process].input.is_some_and(|id| matches!(self.pipe_len(id), Ok(0)))
    }

    pub(super) fn pipe_events(&self, end: &End) -> u32 {
        let Pipe { capacity, unread, readers, writers, .. } = &self.pipes[&end.pipe];
        let is_hung_up = writers.ends.is_empty() && writers.opens > end.past_writers;
        let reading =
            (READABLE * u32::from(!unread.is_empty())) | (HUNG_UP * u32::from(is_hung_up));
        let writing = if readers.ends.is_empty() {
            WRITABLE | ERROR
        } else {
            WRITABLE * u32::from(unread.len() + libc::PIPE_BUF <= *capacity)
        };
        (reading * u32::from(end.reads)) | (writing * u32::from(end.writes))
    }

    pub(super) fn pipe_len(&mut self, id: ObjectId) -> Outcome {
        Ok(self.pipe_of(id)?.unread.len())
    }

    pub(super) fn pipe_capacity(&mut self, id: ObjectId) -> Outcome {
        Ok(self.pipe_of(id)?.capacity)
    }

    pub(super) fn resize_pipe(&mut self, id: ObjectId, size: u32) -> Outcome {
        let capacity = (size as usize).max(libc::PIPE_BUF).next_power_of_two();
        if capacity < self.pipe_len(id)? {
            return errno(libc::EBUSY);
        }
        if capacity > CAPACITY_MAX {
            return errno(libc::EPERM);
        }
        self.pipe_of(id)?.capacity = capacity;
        self.refresh_pipe_of(id, 0);
        Ok(capacity)
    }

    pub(super) fn read_pipe(&mut self, id: ObjectId, buffers: &Buffers) -> Outcome {
        let pipe = self.pipe_of(id)?;
        let len = buffers.scatter(pipe.unread.make_contiguous())?;
        if len == 0 {
            return if pipe.writers.ends.is_empty() { Ok(0) } else { errno(libc::EAGAIN) };
        }
        pipe.unread.drain(..len);
        self.refresh_pipe_of(id, 0);
        Ok(len)
    }

    pub(super) fn write_pipe(&mut self, id: ObjectId, buffers: &Buffers, start: usize) -> Outcome {
        let pipe = self.pipe_of(id)?;
        if pipe.readers.ends.is_empty() {
            return errno(libc::EPIPE);
        }
        let rest = buffers.len() - start;
        let len = rest.min(pipe.capacity - pipe.unread.len());
        // A write of up to PIPE_BUF bytes is atomic.
        if len < rest.min(libc::PIPE_BUF) {
            return errno(libc::EAGAIN);
        }
        pipe.unread.extend(&buffers.gather_range(start..start + len)?[..]);
        self.refresh_pipe_of(id, READABLE);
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
        descriptors.write(self.add_two(|sys, other, is_reader| {
            let flags = flags | if is_reader { libc::O_RDONLY } else { libc::O_WRONLY };
            sys.check_descriptor_limit()?;
            let end = sys.next_end((!is_reader).then_some(other), flags);
            sys.add(DescriptorKind::Pipe(end), flags)
        })?)?;
        Ok(0)
    }

    /// Opens the pipe that a file names. Unless the flags say otherwise, that waits for the other side.
    pub(super) fn open_pipe(&mut self, node: Node, flags: i32) -> Outcome {
        let file = Some((self.process().leader, node));
        let known = self.pipes.iter().find(|(_, pipe)| pipe.file == file);
        let blocks = flags & libc::O_NONBLOCK == 0;
        let has_reader = known.is_some_and(|(_, pipe)| !pipe.readers.ends.is_empty());
        if flags & libc::O_ACCMODE == libc::O_WRONLY && !blocks && !has_reader {
            return errno(libc::ENXIO);
        }
        let known = known.map(|(key, _)| *key);
        let end = self.next_end(known, flags);
        self.pipes.entry(end.pipe).and_modify(|pipe| pipe.file = file);
        self.hold_node(node);
        let fd = self.add(DescriptorKind::Pipe(end), flags)?;
        let id = self.last_object;
        let Pipe { readers, writers, .. } = self.pipe_of(id)?;
        for other in readers.ends.union(&writers.ends).copied().collect::<Vec<_>>() {
            self.refresh(other);
            self.wake_all(Wait::Object(other));
        }
        let other_side = |sys: &mut Sys| {
            let pipe = sys.pipe_of(id)?;
            let side = if end.reads { &pipe.writers } else { &pipe.readers };
            Outcome::Ok((side.ends.is_empty(), side.opens))
        };
        let before @ (is_alone, _) = other_side(self)?;
        while blocks && is_alone && other_side(self)? == before {
            if let Err(error) = self.wait_or_restart(Wait::Object(id), Deadline::Never) {
                return self.close(fd as i32).and(Err(error));
            }
        }
        Ok(fd)
    }
}
