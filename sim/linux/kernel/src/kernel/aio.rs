//! Linux's native asynchronous I/O.
//!
//! `io_submit` performs its requests in order before it returns, as Linux does for a file without `O_DIRECT`.

use std::collections::{BTreeMap, VecDeque};

use super::descriptor::DescriptorKind;
use super::io::{Buffers, Direction};
use super::scheduler::Wait;
use super::{Failure, Outcome, Sys, errno, escape};
use crate::raw::{Arg, Call};

/// Linux's default for `fs.aio-max-nr`. It applies to each process.
const REQUESTS_MAX: usize = 65_536;
/// A context has room for at least a page of events.
const CAPACITY_MIN: usize = 127;
const PAGE: usize = 4096;
const SIGNALS_EVENTFD: i32 = 1;

const READ: usize = 0;
const WRITE: usize = 1;
const SYNC: usize = 2;
const SYNC_DATA: usize = 3;
const POLL: usize = 5;
const READ_VECTOR: usize = 7;
const WRITE_VECTOR: usize = 8;

/// An `io_event`: the request's own data, its address, its result, and a word that is always 0.
type Completion = [u64; 4];

pub(super) struct Context {
    capacity: usize,
    completions: VecDeque<Completion>,
}

/// The contexts of one address space, by their address.
pub(super) type Contexts = BTreeMap<usize, Context>;

/// The parts of an `iocb` that say what to transfer.
struct Transfer {
    fd: i32,
    operation: usize,
    buffer: Arg,
    len: Arg,
    offset: u64,
    flags: i32,
}

impl Sys<'_> {
    /// Serves a call about asynchronous I/O, or returns `None` for any other.
    pub(super) fn aio_call(&mut self, Call { number, args }: Call) -> Option<Outcome> {
        let [first, second, third, events, timeout, _] = args;
        Some(match number {
            _ if !self.is_isolated() => return None,
            libc::SYS_io_setup => self.io_setup(first.int() as u32 as usize, second),
            libc::SYS_io_destroy => self.io_destroy(first),
            libc::SYS_io_submit => self.io_submit(first, second.long(), third),
            libc::SYS_io_getevents => {
                self.io_getevents(first, [second.long(), third.long()], events, timeout)
            }
            // No request is still in flight.
            libc::SYS_io_cancel => errno(libc::EINVAL),
            _ => return None,
        })
    }

    fn context(&mut self, id: Arg) -> Outcome<&mut Context> {
        self.process_mut().aio.get_mut(&id.size()).ok_or(Failure::Errno(libc::EINVAL))
    }

    fn wake_collectors(&mut self) {
        let process = self.process_id();
        self.wake_all(Wait::Completion(process));
    }

    fn io_setup(&mut self, requests: usize, id: Arg) -> Outcome {
        if id.read::<u64>()? != 0 || requests == 0 {
            return errno(libc::EINVAL);
        }
        let capacity = requests.max(CAPACITY_MIN);
        let reserved: usize = self.process().aio.values().map(|context| context.capacity).sum();
        if reserved + capacity > REQUESTS_MAX {
            return errno(libc::EAGAIN);
        }
        // Libraries look for a ring of events at this address. They find no magic number, and make the call instead.
        let placement = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as usize;
        let page = [0, PAGE, libc::PROT_READ as usize, placement, usize::MAX, 0];
        let address = self.guest.forward(Call::remote(libc::SYS_mmap, page))?;
        self.process_mut().aio.insert(address, Context { capacity, completions: VecDeque::new() });
        id.write(address as u64)?;
        Ok(0)
    }

    fn io_destroy(&mut self, id: Arg) -> Outcome {
        if self.process_mut().aio.remove(&id.size()).is_none() {
            return errno(libc::EINVAL);
        }
        self.wake_collectors();
        self.guest.forward(Call::remote(libc::SYS_munmap, [id.size(), PAGE, 0, 0, 0, 0]))
    }

    fn io_submit(&mut self, id: Arg, count: i64, requests: Arg) -> Outcome {
        self.context(id)?;
        let Ok(count) = usize::try_from(count) else { return errno(libc::EINVAL) };
        for index in 0..count {
            if let Err(failure) = self.submit(id, requests.at::<Arg>(index)) {
                return super::io::partial(Err(failure), index);
            }
        }
        Ok(count)
    }

    /// Performs the request that `pointer` leads to. It fails only if Linux would not have accepted the request.
    fn submit(&mut self, id: Arg, pointer: Arg) -> Outcome<()> {
        let request: Arg = pointer.read()?;
        let [data, key_and_flags, operation_and_fd, buffer] = request.read::<[Arg; 4]>()?;
        let [len, offset, _, notification] = request.at::<Arg>(4).read::<[Arg; 4]>()?;
        let high_half = |word: Arg| (word.size() >> 32) as i32;
        let context = self.context(id)?;
        if context.completions.len() >= context.capacity {
            return errno(libc::EAGAIN);
        }
        let mut counter = None;
        if notification.int() & SIGNALS_EVENTFD != 0 {
            let DescriptorKind::Counter(_) = self.kind(high_half(notification))? else {
                return errno(libc::EINVAL);
            };
            counter = Some(self.object(high_half(notification))?);
        }
        let result = self.perform(&Transfer {
            fd: high_half(operation_and_fd),
            operation: operation_and_fd.size() & 0xffff,
            buffer,
            len,
            offset: offset.size() as u64,
            flags: high_half(key_and_flags),
        });
        let result = match result {
            Ok(count) => count as i64,
            Err(Failure::Errno(error))
                if ![libc::EBADF, libc::EINVAL, libc::EOPNOTSUPP].contains(&error) =>
            {
                -i64::from(error)
            }
            Err(failure) => return Err(failure),
        };
        // Another thread may have destroyed the context or closed the counter in the meantime.
        if let Ok(context) = self.context(id) {
            context
                .completions
                .push_back([data.long(), request.long(), result, 0].map(i64::cast_unsigned));
            self.wake_collectors();
        }
        if let Some(counter) = counter {
            let _ = self.write_counter(counter, &1_u64.to_ne_bytes());
        }
        Ok(())
    }

    fn perform(&mut self, transfer: &Transfer) -> Outcome {
        let &Transfer { fd, operation, buffer, len, offset, flags } = transfer;
        let (direction, buffers) = match (operation, self.kind(fd)?) {
            (SYNC | SYNC_DATA, _) => return self.fsync(fd),
            (READ, DescriptorKind::File(_)) => (Direction::In, Buffers::one(buffer, len)?),
            (WRITE, DescriptorKind::File(_)) => (Direction::Out, Buffers::one(buffer, len)?),
            (READ_VECTOR, DescriptorKind::File(_)) => (Direction::In, Buffers::many(buffer, len)?),
            (WRITE_VECTOR, DescriptorKind::File(_)) => {
                (Direction::Out, Buffers::many(buffer, len)?)
            }
            (POLL | READ | WRITE | READ_VECTOR | WRITE_VECTOR, _) => {
                return escape("only the reads, writes and syncs of files are simulated");
            }
            _ => return errno(libc::EINVAL),
        };
        self.read_or_write(direction, fd, &buffers, Some(offset), flags)
    }

    fn io_getevents(&mut self, id: Arg, counts: [i64; 2], events: Arg, timeout: Arg) -> Outcome {
        let [Ok(least), Ok(most)] = counts.map(usize::try_from) else { return errno(libc::EINVAL) };
        if most < least {
            return errno(libc::EINVAL);
        }
        let deadline = self.after_timespec(timeout)?;
        while self.context(id)?.completions.len() < least
            && self.wait_or_interrupt(Wait::Completion(self.process_id()), deadline)?
        {}
        let completions = &mut self.context(id)?.completions;
        let count = most.min(completions.len());
        for (index, completion) in completions.iter().take(count).enumerate() {
            events.at::<Completion>(index).write(*completion)?;
        }
        completions.drain(..count);
        Ok(count)
    }
}
