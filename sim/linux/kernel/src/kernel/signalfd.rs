//! Descriptors from which a process reads its signals.

use super::descriptor::{CREATION_FLAGS, DescriptorKind, ObjectId};
use super::io::Buffers;
use super::poll::READABLE;
use super::process::ProcessId;
use super::signal::{SignalInfo, UNBLOCKABLE};
use super::{Kernel, Outcome, Sys, errno};
use crate::raw::Arg;

/// Converts a `siginfo_t` to a `signalfd_siginfo`.
fn record([signal, _, code, _, first, second, low, high, ..]: SignalInfo) -> Vec<u8> {
    let mut words = SignalInfo::default();
    (words[0], words[2]) = (signal, code);
    if code == libc::SI_TIMER {
        (words[6], words[8], words[11], words[12], words[13]) = (first, second, low, low, high);
    } else {
        (words[3], words[4], words[10]) = (first, second, low);
    }
    words.map(i32::to_ne_bytes).concat()
}

impl Kernel {
    pub(super) fn refresh_signal_readers(&mut self, process: ProcessId) {
        let own = self.signal_readers.iter().filter(|id| self.objects[id].process == process);
        for id in own.copied().collect::<Vec<_>>() {
            self.refresh_with_edge(id, READABLE);
        }
    }
}

impl Sys<'_> {
    pub(super) fn signalfd(&mut self, fd: i32, [set, len]: [Arg; 2], flags: i32) -> Outcome {
        if flags & !CREATION_FLAGS != 0 || len.size() != size_of::<u64>() {
            return errno(libc::EINVAL);
        }
        let set = set.read::<u64>()? & !UNBLOCKABLE;
        let fd = if fd == -1 {
            self.add(DescriptorKind::Signals(set), libc::O_RDWR | flags)? as i32
        } else {
            fd
        };
        let DescriptorKind::Signals(old) = self.kind(fd)? else { return errno(libc::EINVAL) };
        *old = set;
        let id = self.object(fd)?;
        self.signal_readers.insert(id);
        self.refresh(id);
        Ok(fd as usize)
    }

    /// An inherited descriptor reports the signals of whichever process uses it.
    pub(super) fn adopt_signal_reader(&mut self, id: ObjectId) {
        let process = self.process_id();
        if self.signal_readers.contains(&id) {
            self.objects.entry(id).and_modify(|object| object.process = process);
            self.refresh(id);
        }
    }

    pub(super) fn read_signals(&mut self, id: ObjectId, set: u64, buffers: &Buffers) -> Outcome {
        self.adopt_signal_reader(id);
        let room @ 1.. = buffers.len() / size_of::<SignalInfo>() else {
            return errno(libc::EINVAL);
        };
        let taken = std::iter::from_fn(|| self.take_signal(set)).take(room);
        let bytes: Vec<u8> = taken.flat_map(record).collect();
        if bytes.is_empty() { errno(libc::EAGAIN) } else { buffers.scatter(&bytes) }
    }
}
