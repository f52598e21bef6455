//! eventfd counters.

use super::descriptor::{CREATION_FLAGS, DescriptorKind, ObjectId};
use super::io::Buffers;
use super::poll::{READABLE, WRITABLE};
use super::{Outcome, Sys, errno};

const VALUE_MAX: u64 = u64::MAX - 1;

pub(super) struct Counter {
    value: u64,
    is_semaphore: bool,
}

impl Counter {
    pub(super) fn events(&self) -> u32 {
        (READABLE * u32::from(self.value > 0)) | (WRITABLE * u32::from(self.value < VALUE_MAX))
    }
}

impl Sys<'_> {
    pub(super) fn eventfd(&mut self, value: i32, flags: i32) -> Outcome {
        if flags & !(CREATION_FLAGS | libc::EFD_SEMAPHORE) != 0 {
            return errno(libc::EINVAL);
        }
        let counter = Counter {
            value: (value as u32).into(),
            is_semaphore: flags & libc::EFD_SEMAPHORE != 0,
        };
        self.add(DescriptorKind::Counter(counter), libc::O_RDWR | flags & CREATION_FLAGS)
    }

    pub(super) fn read_counter(&mut self, id: ObjectId, buffers: &Buffers) -> Outcome {
        let (DescriptorKind::Counter(counter), 8..) = (&mut self.get(id)?.kind, buffers.len())
        else {
            return errno(libc::EINVAL);
        };
        let taken = if counter.is_semaphore { counter.value.min(1) } else { counter.value };
        if taken == 0 {
            return errno(libc::EAGAIN);
        }
        counter.value -= taken;
        self.refresh_with_edge(id, WRITABLE);
        buffers.scatter(&taken.to_ne_bytes())
    }

    pub(super) fn write_counter(&mut self, id: ObjectId, bytes: &[u8]) -> Outcome {
        let added = bytes.try_into().map(u64::from_ne_bytes);
        let (DescriptorKind::Counter(counter), Ok(added @ ..=VALUE_MAX)) =
            (&mut self.get(id)?.kind, added)
        else {
            return errno(libc::EINVAL);
        };
        if VALUE_MAX - counter.value < added {
            return errno(libc::EAGAIN);
        }
        counter.value += added;
        // Every write is an edge. mio relies on that, and never reads the counter.
        self.refresh_with_edge(id, READABLE);
        Ok(bytes.len())
    }
}
