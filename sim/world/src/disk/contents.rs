//! The contents of one file: cached bytes, durable bytes, and the unsynced operations between them.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::SECTOR;
use super::file::FileClass;
use crate::stream::FaultId;

/// A write or length change that has not been synced yet.
#[derive(Clone, Debug)]
pub(super) struct Unsynced {
    pub(super) ordinal: u64,
    /// Device time at which the operation was issued (ns).
    pub(super) issued_ns: u64,
    pub(super) change: Change,
}

#[derive(Clone, Debug)]
pub(super) enum Change {
    Write { offset: u64, bytes: Bytes },
    SetLen(u64),
}

/// A file's contents.
#[derive(Debug)]
pub(super) struct FileContents {
    pub(super) class: FileClass,
    pub(super) cached: Vec<u8>,
    pub(super) durable: Vec<u8>,
    pub(super) unsynced: VecDeque<Unsynced>,
    /// Whether a failed sync left bytes in the cache that no later sync will write.
    pub(super) diverged: bool,
    /// Whether bit rot hit while operations were unsynced, so that replaying them no longer yields `cached`.
    pub(super) rotted: bool,
    /// Whether the file was evicted from the page cache and not written since.
    pub(super) forgotten: bool,
    /// Corrupted sectors, each with the fault that corrupted it.
    pub(super) damaged: BTreeMap<u64, FaultId>,
}

impl FileContents {
    pub(super) fn new(class: FileClass) -> FileContents {
        FileContents {
            class,
            cached: Vec::new(),
            durable: Vec::new(),
            unsynced: VecDeque::new(),
            diverged: false,
            rotted: false,
            forgotten: false,
            damaged: BTreeMap::new(),
        }
    }

    /// Returns a copy of what a power loss needs. It is marked as diverged, so its cache is not rebuilt.
    pub(super) fn without_cache(&self) -> FileContents {
        let (durable, unsynced) = (self.durable.clone(), self.unsynced.clone());
        FileContents { durable, unsynced, diverged: true, ..FileContents::new(self.class) }
    }

    pub(super) fn len(&self) -> u64 {
        self.cached.len() as u64
    }

    pub(super) fn change(&mut self, ordinal: u64, issued_ns: u64, change: Change) {
        apply(&mut self.cached, &change);
        self.forgotten = false;
        if let (Change::Write { offset, bytes }, false) = (&change, self.damaged.is_empty()) {
            let end = offset + bytes.len() as u64;
            self.damaged
                .retain(|sector, _| sector * SECTOR + SECTOR <= *offset || sector * SECTOR >= end);
        }
        // Keep times ordered: a reader that closes an old state file may write while the writer's job is in flight.
        let before_ns = self.unsynced.back().map_or(0, |last| last.issued_ns);
        let issued_ns = issued_ns.max(before_ns);
        self.unsynced.push_back(Unsynced { ordinal, issued_ns, change });
    }

    /// Makes all operations with an ordinal below `up_to` durable.
    pub(super) fn sync(&mut self, up_to: u64) {
        while self.unsynced.front().is_some_and(|first| first.ordinal < up_to) {
            if let Some(first) = self.unsynced.pop_front() {
                apply(&mut self.durable, &first.change);
            }
        }
    }

    /// Models a failed sync that marks dirty pages clean: they stay cached but never become durable. Operations up to
    /// the ordinal `handed_over` are in the device's cache already, and stay unsynced.
    pub(super) fn forget_unsynced(&mut self, handed_over: u64) {
        let kept = self.unsynced.partition_point(|op| op.ordinal <= handed_over);
        self.diverged |= kept < self.unsynced.len();
        self.unsynced.truncate(kept);
    }

    /// Reads the file from the device again: its durable bytes, and the operations that are still unsynced.
    pub(super) fn reload(&mut self) {
        if self.diverged {
            self.rebuild_cache();
            (self.diverged, self.rotted) = (false, false);
        }
    }

    /// Resets the cached bytes to the durable bytes.
    pub(super) fn drop_cache(&mut self) {
        self.forget_unsynced(0);
        self.reload();
    }

    /// Undoes operations that a dead process never reached: those issued after `now_ns`, and those with an ordinal
    /// above `last`, which come after a sync that never returned.
    pub(super) fn take_back(&mut self, now_ns: u64, last: u64) {
        let has_happened = |op: &Unsynced| op.issued_ns <= now_ns && op.ordinal <= last;
        let happened = self.unsynced.partition_point(has_happened);
        if happened == self.unsynced.len() {
            return;
        }
        self.unsynced.truncate(happened);
        if !self.diverged {
            self.rebuild_cache();
        }
    }

    /// Sets the cached bytes to the durable bytes with the unsynced operations applied.
    fn rebuild_cache(&mut self) {
        self.cached.clone_from(&self.durable);
        for op in &self.unsynced {
            apply(&mut self.cached, &op.change);
        }
    }
}

/// Applies `change` to a file's bytes.
pub(super) fn apply(image: &mut Vec<u8>, change: &Change) {
    match change {
        Change::Write { offset, bytes } => write(image, *offset as usize, bytes),
        Change::SetLen(len) => image.resize(*len as usize, 0),
    }
}

/// Writes `bytes` at `offset`, zero-extending `image` if needed.
pub(super) fn write(image: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if offset == image.len() {
        image.extend_from_slice(bytes);
        return;
    }
    if image.len() < end {
        image.resize(end, 0);
    }
    image[offset..end].copy_from_slice(bytes);
}

/// Splits a byte range at sector boundaries.
pub(super) fn sectors(offset: u64, len: u64) -> impl Iterator<Item = std::ops::Range<u64>> {
    let end = offset + len;
    let mut at = offset;
    std::iter::from_fn(move || {
        let start = at;
        at = ((start / SECTOR + 1) * SECTOR).min(end);
        (start < end).then_some(start..at)
    })
}
