//! Keeps the page cache equal to the memory that a process has mapped a file into.

use std::fmt::Debug;
use std::ops::Range;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;

use super::SECTOR;
use super::data::Change;
use super::file::FileId;
use super::volume::Volume;
use crate::stream::FaultId;

/// The memory behind the mappings of a file.
pub trait Mirror: Debug + Send + Sync + RefUnwindSafe {
    /// Visits the offset and the bytes of each page that overlaps `range` and that the process may have stored to.
    fn visit_writable(&self, range: Range<u64>, visit: &mut dyn FnMut(u64, &[u8]));

    /// Overwrites the bytes at offset `at`.
    fn overwrite(&self, at: u64, bytes: &[u8]);
}

impl Volume {
    /// Sets or removes the mirror of `file`, until the process ends. The disk copies the damage of faults to it, and
    /// the caller all other changes.
    pub fn attach_mirror(&mut self, file: FileId, mirror: Option<Arc<dyn Mirror>>) {
        match mirror {
            Some(mirror) => self.mirrors.insert(file, mirror),
            None => self.mirrors.remove(&file),
        };
    }

    /// Enters the sectors that the process has changed through a mapping as unsynced writes, for the pages of `range`.
    pub fn collect_stores(&mut self, now_ns: u64, file: FileId, range: Range<u64>) {
        let Some(mirror) = self.mirrors.get(&file).cloned() else { return };
        mirror.visit_writable(range, &mut |start, page| {
            let offsets = (start..).step_by(SECTOR as usize);
            for (offset, new) in offsets.zip(page.chunks(SECTOR as usize)) {
                let Some(contents) = self.files.get(&file) else { return };
                let new = &new[..new.len().min(contents.len().saturating_sub(offset) as usize)];
                let old = match contents.cached.stored(offset, new.len() as u64) {
                    [] => &[0; SECTOR as usize][..new.len()],
                    old => old,
                };
                if old != new {
                    self.note(now_ns, "write", [u64::from(file.0), offset, new.len() as u64], new);
                    let bytes = Bytes::copy_from_slice(new);
                    self.change(file, now_ns, Change::Write { offset, bytes });
                }
            }
        });
    }

    /// Like [`Volume::collect_stores`], for all files.
    pub fn collect_all_stores(&mut self, now_ns: u64) {
        for file in self.mirrors.keys().copied().collect::<Vec<_>>() {
            self.collect_stores(now_ns, file, 0..u64::MAX);
        }
    }

    /// Copies what fault `id` has damaged to the mirror. Reads of memory cannot be seen, so it counts as read.
    pub(super) fn mirror_damage(&mut self, file: FileId, range: Range<u64>, id: FaultId) {
        if let (Some(mirror), Some(contents)) = (self.mirrors.get(&file), self.files.get(&file)) {
            mirror.overwrite(range.start, &contents.cached.read(range));
            self.effects.entry(id).or_default().damaged_reads += 1;
        }
    }
}
