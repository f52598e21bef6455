//! The contents of one file: cached bytes, durable bytes, and the unsynced operations between them.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use super::data::{Change, Data};
use super::fault::Writeback;
use super::file::FileClass;
use super::inode::Inode;
use super::sparse::{Extents, pieces, shift_keys, whole_pages};
use super::{PAGE, SECTOR};
use crate::stream::FaultId;

/// A change to a file that has not been synced yet.
#[derive(Clone, Debug)]
pub(super) struct Unsynced {
    pub(super) ordinal: u64,
    /// Device time at which the operation was issued (ns).
    pub(super) issued_ns: u64,
    pub(super) change: Change,
    /// When it was handed to the device without a sync.
    pub(super) writeback: Option<Moment>,
}

/// A place in the order of operations, and its time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) ordinal: u64,
    pub(super) at_ns: u64,
}

/// How a power loss has damaged a sector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tear {
    Partial,
    Garbage,
}

/// A file's contents.
#[derive(Debug)]
pub(super) struct FileContents {
    pub(super) class: FileClass,
    pub(super) inode: Inode,
    /// Its latest path, for the trace.
    pub(super) label: String,
    pub(super) cached: Data,
    pub(super) durable: Data,
    pub(super) unsynced: VecDeque<Unsynced>,
    /// Whether a failed sync left bytes in the cache that no later sync will write.
    pub(super) diverged: bool,
    /// Whether bit rot hit while operations were unsynced, so that replaying them no longer yields `cached`.
    pub(super) rotted: bool,
    /// Whether the file was evicted from the page cache and not written since.
    pub(super) forgotten: bool,
    /// Corrupted sectors, each with the fault that corrupted it.
    pub(super) damaged: BTreeMap<u64, FaultId>,
    /// Corrupted sectors that only unsynced operations have replaced.
    pub(super) overwritten: BTreeMap<u64, FaultId>,
    /// The sectors that the power loss in progress has damaged.
    pub(super) tears: BTreeMap<u64, Tear>,
    /// When the oldest change was made that the last power loss has found unsynced (ns).
    pub(super) lost_since_ns: Option<u64>,
    /// Whether it was truncated to nothing since it was last closed.
    pub(super) was_emptied: bool,
}

impl FileContents {
    pub(super) fn new(class: FileClass, data: Data) -> FileContents {
        FileContents {
            class,
            inode: Inode::default(),
            label: String::new(),
            cached: data.clone(),
            durable: data,
            unsynced: VecDeque::new(),
            diverged: false,
            rotted: false,
            lost_since_ns: None,
            forgotten: false,
            damaged: BTreeMap::new(),
            overwritten: BTreeMap::new(),
            tears: BTreeMap::new(),
            was_emptied: false,
        }
    }

    /// Returns a copy of what a power loss needs. It is marked as diverged, so its cache is not rebuilt.
    pub(super) fn without_cache(&self) -> FileContents {
        let (durable, unsynced) = (self.durable.clone(), self.unsynced.clone());
        FileContents {
            durable,
            unsynced,
            diverged: true,
            ..FileContents::new(self.class, Data::default())
        }
    }

    pub(super) fn len(&self) -> u64 {
        self.cached.len()
    }

    pub(super) fn change(
        &mut self,
        ordinal: u64,
        issued_ns: u64,
        change: Change,
        writeback: Writeback,
    ) {
        self.cached.apply(&change);
        self.forgotten = false;
        self.was_emptied |= matches!(change, Change::SetLen(0));
        let change = self.with_redirtied_bytes(change, writeback);
        if !self.damaged.is_empty() {
            self.replace_damage(&change);
        }
        // Keep times ordered: a reader that closes an old state file may write while the writer's job is in flight.
        let before_ns = self.unsynced.back().map_or(0, |last| last.issued_ns);
        let issued_ns = issued_ns.max(before_ns);
        self.unsynced.push_back(Unsynced { ordinal, issued_ns, change, writeback: None });
    }

    /// Widens a write to the units that it makes dirty, so that it also saves what a failed sync left in them.
    fn with_redirtied_bytes(&self, change: Change, writeback: Writeback) -> Change {
        let is_write = matches!(&change, Change::Write { bytes, .. } if !bytes.is_empty());
        let unit = match writeback {
            _ if !(is_write && self.diverged) => return change,
            Writeback::Blocks => PAGE,
            Writeback::Sectors(bytes) if self.cached.sparse().is_some() => bytes,
            Writeback::Sectors(_) => return change,
        };
        let Range { start, end } = change.replaced();
        let units = start / unit * unit..end.next_multiple_of(unit);
        Change::Write { offset: units.start, bytes: self.cached.read(units).into() }
    }

    fn replace_damage(&mut self, change: &Change) {
        let Range { start, end } = change.replaced();
        match (&self.cached, change) {
            (Data::Dense(_), Change::Write { .. }) => self
                .damaged
                .retain(|sector, _| sector * SECTOR + SECTOR <= start || sector * SECTOR >= end),
            (Data::Dense(_), _) => {}
            (_, Change::Shift { from, to }) => {
                self.overwritten.extend(&self.damaged);
                shift_keys(&mut self.damaged, from / SECTOR, to / SECTOR);
            }
            (data, _) => {
                let is_replaced =
                    |sector: &u64, _: &mut FaultId| data.len().min((sector + 1) * SECTOR) <= end;
                self.overwritten.extend(
                    self.damaged
                        .extract_if(start.div_ceil(SECTOR)..end.div_ceil(SECTOR), is_replaced),
                );
            }
        }
    }

    /// Marks the unsynced writes that overlap `range` as handed to the device.
    pub(super) fn start_writeback(&mut self, range: Range<u64>, now: Moment) {
        for op in self.unsynced.iter_mut().rev() {
            let replaced = op.change.replaced();
            if replaced.start < range.end && range.start < replaced.end {
                op.writeback.get_or_insert(now);
            }
            // Nothing is left of earlier writes to the range.
            if replaced.start <= range.start
                && range.end <= replaced.end
                && !matches!(op.change, Change::Shift { .. })
            {
                break;
            }
        }
    }

    /// Makes all operations with an ordinal below `up_to` durable.
    pub(super) fn sync(&mut self, up_to: u64) {
        while self.unsynced.front().is_some_and(|first| first.ordinal < up_to) {
            if let Some(first) = self.unsynced.pop_front() {
                self.durable.apply(&first.change);
            }
        }
        self.forget_overwritten();
    }

    /// Like [`FileContents::sync`], but only for the writes to the pages of `range`, and the operations that they
    /// cannot overtake: earlier writes to the same bytes, and all up to the last change of metadata.
    pub(super) fn sync_range(&mut self, up_to: u64, range: Range<u64>) {
        let is_metadata =
            |op: &&Unsynced| op.ordinal < up_to && !matches!(op.change, Change::Write { .. });
        self.sync(self.unsynced.iter().rfind(is_metadata).map_or(0, |op| op.ordinal + 1));
        let (mut covered, mut synced) = (Extents::default(), Vec::new());
        covered.insert(whole_pages(range));
        for op in std::mem::take(&mut self.unsynced).into_iter().rev() {
            if op.ordinal < up_to && covered.overlap(op.change.replaced()) > 0 {
                covered.insert(op.change.replaced());
                synced.push(op.change);
            } else {
                self.unsynced.push_front(op);
            }
        }
        synced.iter().rev().for_each(|change| self.durable.apply(change));
        self.forget_overwritten();
    }

    fn forget_overwritten(&mut self) {
        if self.unsynced.is_empty() && !self.diverged {
            self.overwritten.clear();
        }
    }

    /// Models a failed sync that marks dirty pages clean: they stay cached but never become durable. Operations up to
    /// the ordinal `handed_over` are in the device's cache already, and stay unsynced.
    pub(super) fn fail_sync(&mut self, handed_over: u64, writeback: Writeback) {
        let is_journalled = |op: &Unsynced| {
            writeback == Writeback::Blocks && !matches!(op.change, Change::Write { .. })
        };
        let before = self.unsynced.len();
        self.unsynced.retain(|op| op.ordinal <= handed_over || is_journalled(op));
        self.diverged |= self.unsynced.len() < before;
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
        self.tears.clear();
        self.diverged |= !self.unsynced.is_empty();
        self.unsynced.clear();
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
        for (&sector, &id) in &self.overwritten {
            let [durable, cached] =
                [&self.durable, &self.cached].map(|data| data.stored(sector * SECTOR, SECTOR));
            if !durable.is_empty() && durable != cached {
                self.damaged.insert(sector, id);
            }
        }
        self.cached.clone_from(&self.durable);
        for op in &self.unsynced {
            self.cached.apply(&op.change);
        }
    }
}

/// Splits a byte range at sector boundaries.
pub(super) fn sectors(offset: u64, len: u64) -> impl Iterator<Item = Range<u64>> {
    pieces(offset..offset + len, SECTOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(offset: u64, bytes: &[u8]) -> Change {
        Change::Write { offset, bytes: bytes.to_vec().into() }
    }

    /// Returns a file after a change whose sync has failed, and a write whose sync has succeeded.
    fn after(failed: Change, later: Change, writeback: Writeback) -> FileContents {
        let mut file = FileContents::new(FileClass::Wal, Data::Sparse(Box::default()));
        file.change(1, 0, failed, writeback);
        file.fail_sync(0, writeback);
        file.change(2, 0, later, writeback);
        file.sync(3);
        file
    }

    #[test]
    fn an_append_saves_only_its_own_unit_of_a_failed_sync() {
        for (writeback, boundary, durable) in [
            (Writeback::Blocks, SECTOR, b"abcde"),
            (Writeback::Blocks, PAGE, b"\0\0cde"),
            (Writeback::Sectors(SECTOR), SECTOR, b"\0\0cde"),
            (Writeback::Sectors(PAGE), SECTOR, b"abcde"),
        ] {
            let file = after(write(boundary - 2, b"abcd"), write(boundary + 2, b"e"), writeback);
            assert_eq!(file.durable.read(boundary - 2..2 * PAGE), durable, "{writeback:?}");
        }
    }

    #[test]
    fn on_linux_a_failed_sync_loses_no_change_of_length() {
        for (writeback, len) in [(Writeback::Blocks, 3 * PAGE), (Writeback::Sectors(PAGE), PAGE)] {
            let file = after(Change::SetLen(3 * PAGE), write(0, b"a"), writeback);
            assert_eq!(file.durable.len(), len, "{writeback:?}");
        }
    }
}
