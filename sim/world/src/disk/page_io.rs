//! File operations that know about pages: short writes, `fallocate`, holes, mappings and writeback.

use std::ops::Range;

use super::contents::Moment;
use super::data::Change;
use super::fault::{DiskFault, Shortened};
use super::file::{FileClass, FileId};
use super::operation::{Caller, Completion, Operation};
use super::volume::{Barrier, SyncTarget, Volume};
use super::{PAGE, SECTOR};

/// What [`Volume::fallocate`] does to a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fallocate {
    /// Reserves its space, so that writes to it succeed on a full disk.
    Reserve {
        /// Whether the range is also zeroed.
        zeroes: bool,
        /// Whether the file grows to include it.
        extends: bool,
    },
    /// Makes it a hole.
    Punch,
    /// Removes it, and moves the rest down. It must consist of whole pages.
    Collapse,
    /// Inserts it as a hole, and moves the rest up. It must consist of whole pages.
    Insert,
}

impl Volume {
    /// Returns how many bytes of a write to `range` to attempt, a multiple of `unit`. Linux returns a short count if it
    /// runs out of space, or into an error, after some bytes. The next write then gets the error.
    pub fn shorten_write(&mut self, file: FileId, range: Range<u64>, unit: u64) -> u64 {
        let (start, len) = (range.start, range.end - range.start);
        let Some(contents) = self.files.get(&file).filter(|_| !self.faults.is_empty()) else {
            return len;
        };
        let (used, mut shortest) = (self.used_bytes(), len);
        for injected in &mut self.faults {
            let to_page = |len: u64| ((start + len) / PAGE * PAGE).saturating_sub(start);
            let short = match injected.fault {
                DiskFault::Full { quota_bytes } => {
                    let free = quota_bytes.saturating_sub(used);
                    let fitting =
                        largest(len, |len| contents.cached.growth(start..start + len) <= free);
                    let stops_at_page =
                        fitting < len && to_page(fitting) > 0 && injected.stream.below(2) == 0;
                    if stops_at_page { to_page(fitting) } else { fitting }
                }
                DiskFault::WriteError { class, sticky: false }
                    if !injected.spent
                        && injected.shortened == Shortened::Nothing
                        && class.covers(contents.class)
                        && unit == 1 =>
                {
                    to_page(injected.stream.below(len)) * injected.stream.below(2)
                }
                _ => continue,
            };
            if (unit..shortest).contains(&short) {
                shortest = short / unit * unit;
                // A program may report a short count as an error.
                self.effects.entry(injected.id).or_default().errors += 1;
                if matches!(injected.fault, DiskFault::WriteError { .. }) {
                    injected.shortened = Shortened::ThisWrite;
                }
            }
        }
        shortest
    }

    /// Changes the space of `file` in `range`.
    pub fn fallocate(
        &mut self,
        caller: Caller,
        file: FileId,
        mode: Fallocate,
        range: Range<u64>,
    ) -> Completion<()> {
        let (Range { start, end }, len) = (range.clone(), self.len(caller, file).unwrap_or(0));
        let (verb, needed, changes) = match mode {
            Fallocate::Reserve { zeroes, extends } => {
                let mut changes = Vec::from_iter(zeroes.then_some(Change::Punch(start..end)));
                changes.push(Change::Reserve(start..end));
                changes.extend((extends && end > len).then_some(Change::SetLen(end)));
                (if zeroes { "zero" } else { "reserve" }, range, changes)
            }
            // A hole that reaches beyond the file takes all of its last page.
            Fallocate::Punch if end > len => {
                ("punch", 0..0, vec![Change::Punch(start..end.max(len.next_multiple_of(PAGE)))])
            }
            Fallocate::Punch => ("punch", 0..0, vec![Change::Punch(range)]),
            Fallocate::Collapse => ("collapse", 0..0, vec![Change::Shift { from: end, to: start }]),
            Fallocate::Insert => ("insert", 0..0, vec![Change::Shift { from: start, to: end }]),
        };
        self.note(caller.now_ns, verb, [u64::from(file.0), start, end - start], &[]);
        let result = self.permit_write(caller, file, needed).map(|_| {
            for change in changes {
                self.change(file, caller.now_ns, change);
            }
        });
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, 0) }
    }

    /// Returns the first offset from `from` on that is in a hole, or else that is not. The end counts as a hole.
    pub fn seek(&self, file: FileId, from: u64, wants_hole: bool) -> Option<u64> {
        let data = &self.files.get(&file).filter(|contents| from < contents.len())?.cached;
        if !wants_hole {
            return data.pages(from).next().map(|at| at.max(from));
        }
        let adjacent =
            data.pages(from).zip(from / PAGE..).take_while(|(at, number)| *at == number * PAGE);
        Some(adjacent.last().map_or(from, |(at, _)| data.len().min(at + PAGE)))
    }

    /// Returns the size of the pages of `file` that are stored.
    pub fn stored_bytes(&self, file: FileId) -> u64 {
        self.files.get(&file).map_or(0, |contents| contents.cached.memory_bytes())
    }

    /// Returns the stored pages that overlap `range`, with their offsets. Their corrupted sectors count as read.
    pub fn map_pages(&mut self, file: FileId, range: Range<u64>) -> Vec<(u64, &[u8])> {
        let Some(contents) = self.files.get(&file) else { return Vec::new() };
        let sectors =
            range.start / PAGE * (PAGE / SECTOR)..range.end.div_ceil(PAGE) * (PAGE / SECTOR);
        for (_, id) in
            contents.damaged.range(sectors).filter(|(_, id)| !self.unreadable.contains(id))
        {
            self.effects.entry(*id).or_default().damaged_reads += 1;
        }
        let pages = contents.cached.pages(range.start).take_while(|at| *at < range.end);
        pages.map(|at| (at, contents.cached.stored(at, PAGE))).collect()
    }

    /// Hands the writes in `range` to the device. Only a later commit of a journal makes them durable.
    pub fn start_writeback(&mut self, now_ns: u64, file: FileId, range: Range<u64>) {
        let now = Moment { ordinal: self.ordinal(), at_ns: now_ns };
        if let Some(contents) = self.files.get_mut(&file) {
            contents.start_writeback(range, now);
        }
    }

    /// Syncs all files and directories. Unless it `can_fail`, it leaves a sync error to a call that can report it.
    pub fn sync_all(&mut self, caller: Caller, can_fail: bool) -> Completion<()> {
        self.settle(caller.now_ns);
        self.note_name(caller.now_ns, "sync", "(all files)");
        let due_ns = self.spend(caller, Operation::Sync, 0);
        let mut classes = [FileClass::Wal, FileClass::Snapshot, FileClass::State].into_iter();
        let result = self.check(caller.incarnation).and_then(|()| {
            classes
                .clone()
                .filter(|_| can_fail)
                .try_for_each(|class| self.check_faults(class, Operation::Sync))
        });
        if result.is_ok() && !classes.any(|class| self.sync_lies(class)) {
            let (target, up_to) = (SyncTarget::Everything, self.ordinal());
            self.barriers.push(Barrier { target, up_to, issued_ns: caller.now_ns, at_ns: due_ns });
        }
        Completion { result, due_ns }
    }
}

/// Returns the largest number up to `most` that fits. All smaller ones must fit too.
fn largest(mut most: u64, fits: impl Fn(u64) -> bool) -> u64 {
    let mut least = 0;
    while least < most {
        let middle = (least + most).div_ceil(2);
        (least, most) = if fits(middle) { (middle, most) } else { (least, middle - 1) };
    }
    least
}
