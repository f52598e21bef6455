//! File operations: read, write, truncate and sync.

use std::io::{ErrorKind, Result};
use std::ops::Range;

use bytes::Bytes;

use super::SECTOR;
use super::contents::{FileContents, sectors};
use super::data::Change;
use super::fault::{FailedSync, Landing, Writeback};
use super::file::{FileClass, FileId};
use super::operation::{Caller, Completion, IoMode, Operation};
use super::space::Allocation;
use super::volume::{Barrier, Flavor, SyncTarget, Volume, eio};
use crate::sabotaged;
use crate::stream::FaultId;

impl Volume {
    /// Returns the length of `file` in bytes.
    pub fn len(&mut self, caller: Caller, file: FileId) -> Result<u64> {
        self.check(caller.incarnation)?;
        self.files.get(&file).map(FileContents::len).ok_or_else(eio)
    }

    /// Reads up to `len` bytes at `offset`.
    pub fn read(
        &mut self,
        caller: Caller,
        file: FileId,
        offset: u64,
        len: usize,
    ) -> Completion<Bytes> {
        let result = self.read_cached(caller, file, offset, len);
        self.count_read_back(file);
        let size = result.as_ref().map_or(0, Bytes::len);
        let due_ns = self.spend(caller, Operation::Read, size);
        self.note(caller.now_ns, "read", [u64::from(file.0), offset, size as u64], &[]);
        Completion { result, due_ns }
    }

    fn read_cached(
        &mut self,
        caller: Caller,
        file: FileId,
        offset: u64,
        len: usize,
    ) -> Result<Bytes> {
        self.permit(caller, file, Operation::Read)?;
        let contents = self.files.get(&file).ok_or_else(eio)?;
        let start = offset.min(contents.len());
        let end = start.saturating_add(len as u64).min(contents.len());
        let touched = start / SECTOR..end.div_ceil(SECTOR);
        let mut fails = false;
        for id in contents.damaged.range(touched).map(|(_, id)| *id) {
            let is_unreadable = self.unreadable.contains(&id);
            let effect = self.effects.entry(id).or_default();
            effect.damaged_reads += 1;
            effect.errors += u64::from(is_unreadable);
            fails |= is_unreadable;
        }
        if fails {
            return Err(eio());
        }
        Ok(contents.cached.read(start..end).into())
    }

    /// Writes all bytes at `offset`.
    pub fn write(
        &mut self,
        caller: Caller,
        file: FileId,
        offset: u64,
        bytes: Bytes,
    ) -> Completion<()> {
        let at_ns = self.change_ns(caller, file);
        self.note(caller.now_ns, "write", [u64::from(file.0), offset, bytes.len() as u64], &bytes);
        let size = bytes.len();
        let end = offset + size as u64;
        let permitted = self.permit_write(caller, file, offset..end);
        if self.flavor == Flavor::Server
            && permitted.as_ref().is_err_and(|error| error.kind() == ErrorKind::StorageFull)
        {
            self.fill(file, at_ns, offset, &bytes);
        }
        let permitted = permitted.and_then(|class| {
            self.allocate_within(caller.now_ns, file, offset, end).map(|()| class)
        });
        // Only a WAL write ends a disk-full period: a member that waits for space still writes its other files.
        if matches!(permitted, Ok(FileClass::Wal)) {
            self.last_full_ns = None;
        }
        let result = permitted.map(|class| match self.landing(class) {
            Landing::Right => self.change(file, at_ns, Change::Write { offset, bytes }),
            Landing::Nowhere(id) => {
                self.grow(file, at_ns, end);
                self.damage(file, offset, bytes.len() as u64, id);
            }
            Landing::Elsewhere(id, far) => {
                self.grow(file, at_ns, end);
                let elsewhere = self.elsewhere(file, offset, bytes.len() as u64, far);
                let len = bytes.len() as u64;
                self.change(file, at_ns, Change::Write { offset: elsewhere, bytes });
                self.damage(file, offset, len, id);
                self.damage(file, elsewhere, len, id);
                self.mirror_damage(file, elsewhere..elsewhere + len, id);
            }
        });
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, size) }
    }

    /// Truncates or extends `file` to `len` bytes.
    pub fn set_len(&mut self, caller: Caller, file: FileId, len: u64) -> Completion<()> {
        let at_ns = self.change_ns(caller, file);
        self.note(caller.now_ns, "set_len", [u64::from(file.0), len, 0], &[]);
        let result = self
            .permit_write(caller, file, len..len)
            .map(|_| self.change(file, at_ns, Change::SetLen(len)));
        Completion { result, due_ns: self.spend(caller, Operation::Write { growth: 0 }, 0) }
    }

    /// Performs a short write on a full disk: writes the prefix of `bytes` that fits.
    fn fill(&mut self, file: FileId, at_ns: u64, offset: u64, bytes: &Bytes) {
        let len = self.files.get(&file).map_or(0, FileContents::len);
        let fits =
            len.saturating_add(self.free_bytes()).saturating_sub(offset).min(bytes.len() as u64);
        if fits > 0 {
            let bytes = bytes.slice(..fits as usize);
            self.change(file, at_ns, Change::Write { offset, bytes });
        }
    }

    /// Returns when a change reaches `file` (ns). A job sees at once what earlier jobs did in memory after their syncs,
    /// such as reusing a page, so it must not write before those syncs complete.
    fn change_ns(&self, caller: Caller, file: FileId) -> u64 {
        let is_job = matches!(caller.mode, IoMode::Metered);
        let syncs = self.barriers.iter().filter(|it| is_job && it.target == SyncTarget::File(file));
        syncs.map(|it| it.at_ns).fold(self.device_ns(caller), u64::max)
    }

    /// Checks whether a write to `range` may proceed, and returns the file's class.
    pub(super) fn permit_write(
        &mut self,
        caller: Caller,
        file: FileId,
        range: Range<u64>,
    ) -> Result<FileClass> {
        self.check(caller.incarnation)?;
        let contents = self.files.get(&file).ok_or_else(eio)?;
        let class = contents.class;
        let growth = if self.faults.is_empty() { 0 } else { contents.cached.growth(range) };
        let checked = self.check_faults(class, Operation::Write { growth });
        if checked.as_ref().is_err_and(|error| error.kind() == ErrorKind::StorageFull) {
            self.note_full(caller.now_ns);
        }
        checked.map(|()| class)
    }

    pub(super) fn change(&mut self, file: FileId, at_ns: u64, change: Change) {
        let ordinal = self.ordinal();
        if let Some(contents) = self.files.get_mut(&file) {
            contents
                .inode
                .times
                .record_change(self.wall_ns, !matches!(change, Change::SetAccess(_)));
            if self.flavor == Flavor::Memory {
                contents.cached.apply(&change);
            } else {
                contents.change(ordinal, at_ns, change, self.writeback);
            }
        }
    }

    /// Extends the file to `end`. A lost write still updates the length, because that is file system metadata.
    fn grow(&mut self, file: FileId, at_ns: u64, end: u64) {
        if self.files.get(&file).is_some_and(|contents| contents.len() < end) {
            self.change(file, at_ns, Change::SetLen(end));
        }
    }

    /// Simulates `fdatasync` of a file or a directory.
    pub fn sync(&mut self, caller: Caller, file: FileId) -> Completion<()> {
        if file.is_directory()
            && let Some(contents) = self.files.get(&file)
        {
            self.note_name(caller.now_ns, "sync_dir", &contents.label);
            return self.sync_entries(caller, Ok(file), contents.class);
        }
        self.sync_file(caller, file, SyncTarget::File(file))
    }

    /// Simulates the sync of a write with `O_DSYNC`, which leaves the file's other pages unsynced.
    pub fn sync_range(
        &mut self,
        caller: Caller,
        file: FileId,
        range: Range<u64>,
    ) -> Completion<()> {
        self.sync_file(caller, file, SyncTarget::Range(file, range))
    }

    fn sync_file(&mut self, caller: Caller, file: FileId, target: SyncTarget) -> Completion<()> {
        self.settle(caller.now_ns);
        let issued_ns = self.device_ns(caller);
        let due_ns = self.spend(caller, Operation::Sync, 0);
        self.note(caller.now_ns, "sync", [u64::from(file.0), due_ns - caller.now_ns, 0], &[]);
        let result = self.check(caller.incarnation).and_then(|()| {
            let class = self.files.get(&file).ok_or_else(eio)?.class;
            let checked = self
                .check_faults(class, Operation::Sync)
                .and_then(|()| self.allocate(caller.now_ns, Allocation::Sync));
            if checked.is_err() {
                self.fail_sync(file, class);
            } else if !self.sync_lies(class) {
                let up_to = self.ordinal();
                let at_once = sabotaged!("a sync takes effect at once");
                let at_ns = if at_once { issued_ns } else { due_ns };
                self.barriers.push(Barrier { target, up_to, issued_ns, at_ns });
            }
            checked
        });
        Completion { result, due_ns }
    }

    /// Simulates `POSIX_FADV_DONTNEED`: evicts the clean blocks of a file from the page cache. With
    /// [`Writeback::Sectors`], it evicts nothing of a file that has unsynced changes.
    pub fn forget_cached(&mut self, caller: Caller, file: FileId) -> Result<()> {
        self.settle(caller.now_ns);
        self.check(caller.incarnation)?;
        let contents = self.files.get_mut(&file).ok_or_else(eio)?;
        contents.forgotten = true;
        if contents.unsynced.is_empty() {
            contents.drop_cache();
        } else if self.writeback == Writeback::Blocks {
            contents.reload();
        }
        Ok(())
    }

    fn fail_sync(&mut self, file: FileId, class: FileClass) {
        let behaviour = self.failed_sync_behaviour(class);
        let Some(contents) = self.files.get_mut(&file) else { return };
        // Only a power loss takes the WAL bytes that an ignored sync acknowledged, so only that needs a witness.
        let handed_over = if class == FileClass::Wal { self.lied_up_to } else { 0 };
        contents.fail_sync(handed_over, self.writeback);
        if behaviour == FailedSync::Dropped {
            contents.reload();
        }
    }

    /// Returns the sector-aligned offset inside the file at which a misdirected write lands.
    fn elsewhere(&self, file: FileId, offset: u64, len: u64, far: u64) -> u64 {
        let file_len = self.files.get(&file).map_or(0, FileContents::len);
        let places = file_len.saturating_sub(len) / SECTOR + 1;
        (offset / SECTOR + far) % places * SECTOR
    }

    pub(super) fn damage(&mut self, file: FileId, offset: u64, len: u64, id: FaultId) {
        let Some(contents) = self.files.get_mut(&file) else { return };
        let count = sectors(offset, len)
            .map(|part| contents.damaged.insert(part.start / SECTOR, id))
            .count();
        self.effects.entry(id).or_default().sectors_damaged += count as u64;
    }

    /// Returns whether a repair has set a file aside, so that damage to it cannot affect the member.
    pub(super) fn is_set_aside(&self, file: FileId) -> bool {
        let Some(directory) = self.set_aside else { return false };
        self.names.path(file).is_some_and(|path| path.split('/').any(|part| part == directory))
    }

    /// Returns all sectors of the files in `class`, except those that are set aside.
    pub(super) fn sectors_of(&self, class: FileClass) -> Vec<(FileId, u64)> {
        let files = self
            .files
            .iter()
            .filter(|(id, contents)| class.covers(contents.class) && !self.is_set_aside(**id));
        files
            .flat_map(|(&id, contents)| contents.durable.sectors().map(move |sector| (id, sector)))
            .collect()
    }

    /// Returns whether the durable content of a sector has a non-zero byte.
    pub(super) fn holds_something(&self, file: FileId, sector: u64) -> bool {
        let Some(contents) = self.files.get(&file) else { return false };
        contents.durable.stored(sector * SECTOR, SECTOR).iter().any(|byte| *byte != 0)
    }

    /// Flips one bit of a sector, both on disk and in the page cache.
    pub(super) fn flip(&mut self, file: FileId, sector: u64, bit: u64, id: FaultId) {
        self.changes += 1;
        let Some(contents) = self.files.get_mut(&file) else { return };
        let at = sector * SECTOR + bit / 8;
        for image in [&mut contents.durable, &mut contents.cached] {
            if let [byte] = *image.stored(at, 1) {
                image.write(at, &[byte ^ (1 << (bit % 8))]);
            }
        }
        contents.rotted |= !contents.unsynced.is_empty();
        contents.damaged.insert(sector, id);
        self.effects.entry(id).or_default().sectors_damaged += 1;
        self.mirror_damage(file, at..at + 1, id);
    }
}
