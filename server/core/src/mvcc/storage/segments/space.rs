//! The free-space allocator of the segment file.
//!
//! A free block is *spare* while the file system still has it allocated, and a *hole* once it is released. Spare blocks
//! are reused first, because writing to them needs no allocation.

use std::collections::BTreeMap;
use std::io;

use crate::mvcc::StoreError;
use crate::platform::StateFile;
use crate::probe;

/// The block size in bytes, at least a drive's write unit. Writes never share a block, so a torn write is harmless.
pub(super) const BLOCK: u64 = 4096;

/// A contiguous range of whole blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Extent {
    pub(super) begin: u64,
    pub(super) end: u64,
}

impl Extent {
    /// Returns the blocks that cover a byte range with a block-aligned start.
    pub(super) fn covering(begin: u64, end: u64) -> Extent {
        Extent { begin, end: end.next_multiple_of(BLOCK) }
    }

    pub(super) fn len(self) -> u64 {
        self.end - self.begin
    }

    /// Evicts these blocks from the page cache, so that the next read comes from the disk.
    pub(super) fn forget_cached(self, file: &dyn StateFile) -> Result<(), StoreError> {
        file.forget_cached(self.begin, self.len()).map_err(StoreError::Storage)
    }
}

/// A set of extents in which adjacent ones are merged.
#[derive(Debug, Default)]
struct Extents {
    /// The end offset of each extent, by start offset.
    ends: BTreeMap<u64, u64>,
    bytes: u64,
}

impl Extents {
    fn add(&mut self, Extent { mut begin, mut end }: Extent) {
        self.bytes += end - begin;
        if let Some((before, its_end)) = self.ends.range(..end).next_back() {
            assert!(
                *its_end <= begin,
                "double free: extent {begin}..{end} overlaps {before}..{its_end}"
            );
            begin = if *its_end == begin { *before } else { begin };
        }
        end = self.ends.remove(&end).unwrap_or(end);
        self.ends.insert(begin, end);
    }

    /// Takes `len` bytes from the first extent that is large enough.
    fn take_first(&mut self, len: u64) -> Option<Extent> {
        let (&begin, &end) = self.ends.iter().find(|(begin, end)| **end - **begin >= len)?;
        self.ends.remove(&begin);
        if begin + len < end {
            self.ends.insert(begin + len, end);
        }
        self.bytes -= len;
        Some(Extent { begin, end: begin + len })
    }

    /// Takes up to `len_max` bytes from the end of the last extent.
    fn take_last(&mut self, len_max: u64) -> Option<Extent> {
        let (first, end) = self.ends.pop_last()?;
        let begin = first.max(end.saturating_sub(len_max));
        if first < begin {
            self.ends.insert(first, begin);
        }
        self.bytes -= end - begin;
        Some(Extent { begin, end })
    }

    fn end(&self) -> Option<u64> {
        self.ends.last_key_value().map(|(_, end)| *end)
    }

    fn iter(&self) -> impl Iterator<Item = Extent> {
        self.ends.iter().map(|(&begin, &end)| Extent { begin, end })
    }
}

/// The file's free blocks.
#[derive(Debug, Default)]
pub(super) struct Space {
    spare: Extents,
    holes: Extents,
    /// The file's length in bytes.
    end: u64,
    /// Whether the file system turned out not to support hole punching.
    is_without_holes: bool,
}

impl Space {
    /// Builds the free list of a file of `len` bytes. All blocks outside `used` count as spare.
    pub(super) fn around(mut used: Vec<Extent>, len: u64) -> Result<Space, StoreError> {
        used.sort_unstable();
        let (mut space, mut at) = (Space { end: len - len % BLOCK, ..Space::default() }, 0);
        for Extent { begin, end } in used {
            if begin < at || end > space.end {
                let reason = format!(
                    "extent {begin}..{end} in the manifest is outside the available range {at}..{len}"
                );
                return Err(StoreError::Corrupt(reason));
            }
            space.free(Extent { begin: at, end: begin });
            at = end;
        }
        space.free(Extent { begin: at, end: space.end });
        Ok(space)
    }

    /// Writes `bytes` to free blocks, zero-padded to a whole block, and returns their offset.
    pub(super) fn write(&mut self, file: &dyn StateFile, bytes: &mut Vec<u8>) -> io::Result<u64> {
        let len = (bytes.len() as u64).next_multiple_of(BLOCK);
        let extent = match self.spare.take_first(len).or_else(|| self.holes.take_first(len)) {
            Some(extent) => extent,
            None => self.grow(file, len)?,
        };
        let without_zeros = bytes.len();
        bytes.resize(len as usize, 0);
        let written = file.write(extent.begin, bytes);
        bytes.truncate(without_zeros);
        written.inspect_err(|_| self.free(extent)).map(|()| extent.begin)
    }

    fn grow(&mut self, file: &dyn StateFile, len: u64) -> io::Result<Extent> {
        let extent = Extent { begin: self.end, end: self.end + len };
        file.set_len(extent.end)?;
        self.end = extent.end;
        Ok(extent)
    }

    /// Frees blocks. Neither a reader nor crash recovery may still need them.
    pub(super) fn free(&mut self, extent: Extent) {
        if extent.len() > 0 {
            self.spare.add(extent);
        }
    }

    /// Returns the number of spare bytes that can be released to the file system.
    pub(super) fn returnable(&self) -> u64 {
        match self.spare.ends.last_key_value() {
            Some(_) if !self.is_without_holes => self.spare.bytes,
            Some((begin, end)) if *end == self.end => end - begin,
            _ => 0,
        }
    }

    /// Releases about `bytes` spare bytes, last blocks first. Truncates the file if it ends in free blocks.
    pub(super) fn give_back(&mut self, file: &dyn StateFile, bytes: u64) -> io::Result<()> {
        let mut left = bytes.next_multiple_of(BLOCK);
        while left > 0 && self.returnable() > 0 {
            let extent = self.spare.take_last(left).expect("some blocks are spare");
            left -= extent.len();
            if extent.end == self.end || file.punch_hole(extent.begin, extent.len())? {
                probe!("free space of the state file released");
                self.holes.add(extent);
            } else {
                self.is_without_holes = true;
                self.spare.add(extent);
            }
            if self.holes.end() == Some(self.end) {
                self.end = self.holes.take_last(u64::MAX).expect("there is a hole").begin;
                file.set_len(self.end)?;
            }
        }
        Ok(())
    }

    /// Returns the file's disk usage in bytes.
    pub(super) fn size(&self) -> u64 {
        self.end - self.holes.bytes
    }

    /// Asserts that every block is in exactly one state: used, spare or hole.
    pub(super) fn check_invariants(&self, mut used: Vec<Extent>) {
        used.extend(self.spare.iter().chain(self.holes.iter()));
        used.sort_unstable();
        let mut at = 0;
        for Extent { begin, end } in used {
            assert_eq!(begin, at, "extents overlap or leave a gap");
            at = end;
        }
        assert_eq!(at, self.end, "the last extent must end at the end of the file");
    }
}
