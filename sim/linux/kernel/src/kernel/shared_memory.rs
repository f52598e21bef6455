//! Which parts of an address space other processes may share. The real kernel does the sharing itself.

use std::ops::Range;

use super::{Kernel, Sys};

/// A shared mapping.
#[derive(Clone)]
pub(super) struct Region {
    pub(super) range: Range<usize>,
    /// The number of the file, the segment or the anonymous memory, and the offset in it.
    pub(super) memory: u64,
    pub(super) offset: u64,
    /// Whether `msync` syncs a file.
    pub(super) is_synced: bool,
}

#[derive(Clone, Default)]
pub(super) struct Regions(pub(super) Vec<Region>);

impl Regions {
    /// Returns the number of the shared memory at `address`, and the offset in it.
    pub(super) fn locate(&self, address: usize) -> Option<(u64, u64)> {
        let it = self.0.iter().find(|it| it.range.contains(&address))?;
        Some((it.memory, it.offset + (address - it.range.start) as u64))
    }

    pub(super) fn overlapping(&self, range: Range<usize>) -> impl Iterator<Item = &Region> {
        self.0.iter().filter(move |it| it.range.start < range.end && range.start < it.range.end)
    }

    /// Records that `range` is unmapped or replaced.
    pub(super) fn remove(&mut self, range: Range<usize>) {
        let is_hit = |it: &mut Region| it.range.start < range.end && range.start < it.range.end;
        for old in self.0.extract_if(.., is_hit).collect::<Vec<_>>() {
            let parts = [old.range.start..range.start, range.end..old.range.end];
            self.0.extend(parts.into_iter().filter(|it| !it.is_empty()).map(|range| Region {
                offset: old.offset + (range.start - old.range.start) as u64,
                range,
                ..old
            }));
        }
    }

    pub(super) fn insert(&mut self, region: Region) {
        self.remove(region.range.clone());
        self.0.push(region);
    }
}

/// Returns the whole pages of a mapping.
pub(super) fn pages(address: usize, len: usize) -> Range<usize> {
    address..address + len.next_multiple_of(mettle_world::disk::PAGE as usize)
}

impl Kernel {
    pub(super) fn next_memory(&mut self) -> u64 {
        self.last_memory += 1;
        self.last_memory
    }
}

impl Sys<'_> {
    /// Follows a successful `munmap`.
    pub fn note_unmap(&mut self, address: usize, len: usize) {
        self.process_mut().regions.remove(pages(address, len));
    }

    /// Follows a successful `mremap`. Each mapping is an address and a length.
    pub fn note_remap(&mut self, old: [usize; 2], new: [usize; 2]) {
        let regions = &mut self.process_mut().regions;
        let is_synced = regions.overlapping(old[0]..old[0] + 1).any(|it| it.is_synced);
        let (moved, range) = (regions.locate(old[0]), pages(new[0], new[1]));
        regions.remove(pages(old[0], old[1]));
        regions.remove(range.clone());
        regions.0.extend(moved.map(|(memory, offset)| Region { range, memory, offset, is_synced }));
    }
}
