//! Which blocks of the file are free.
//!
//! Free blocks are *spare* while the file system still keeps them, and a *hole* once they are given back. Spare blocks
//! are used first, since a write there allocates nothing.

use std::collections::BTreeMap;
use std::io;

use crate::mvcc::StoreError;
use crate::platform::StateFile;
use crate::probe;

/// What a drive writes as a whole, at most. No two writes share a block: a torn one damages nothing that was durable.
pub(super) const BLOCK: u64 = 4096;

/// Whole blocks, one behind another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Extent {
    pub(super) begin: u64,
    pub(super) end: u64,
}

impl Extent {
    /// The blocks of some bytes that begin a block.
    pub(super) fn covering(begin: u64, end: u64) -> Extent {
        Extent { begin, end: end.next_multiple_of(BLOCK) }
    }

    pub(super) fn len(self) -> u64 {
        self.end - self.begin
    }

    /// The next read of these blocks comes from the medium.
    pub(super) fn forget_cached(self, file: &dyn StateFile) -> Result<(), StoreError> {
        file.forget_cached(self.begin, self.len()).map_err(StoreError::Storage)
    }
}

/// Extents that do not touch each other.
#[derive(Debug, Default)]
struct Extents {
    /// By their begin.
    ends: BTreeMap<u64, u64>,
    bytes: u64,
}

impl Extents {
    fn add(&mut self, Extent { mut begin, mut end }: Extent) {
        self.bytes += end - begin;
        if let Some((before, its_end)) = self.ends.range(..end).next_back() {
            assert!(*its_end <= begin, "{begin}..{end} is free, as {before}..{its_end} is");
            begin = if *its_end == begin { *before } else { begin };
        }
        end = self.ends.remove(&end).unwrap_or(end);
        self.ends.insert(begin, end);
    }

    /// Takes so many bytes from the first extent that has them.
    fn take_first(&mut self, len: u64) -> Option<Extent> {
        let (&begin, &end) = self.ends.iter().find(|(begin, end)| **end - **begin >= len)?;
        self.ends.remove(&begin);
        if begin + len < end {
            self.ends.insert(begin + len, end);
        }
        self.bytes -= len;
        Some(Extent { begin, end: begin + len })
    }

    /// Takes at most so many bytes from the end of the last extent.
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

/// See the head of the file.
#[derive(Debug, Default)]
pub(super) struct Space {
    spare: Extents,
    holes: Extents,
    /// The file's length.
    end: u64,
    /// The file system has said that it makes no holes.
    is_without_holes: bool,
}

impl Space {
    /// Of a file of this length, with these extents in use. Whatever else lies there counts as spare.
    pub(super) fn around(mut used: Vec<Extent>, len: u64) -> Result<Space, StoreError> {
        used.sort_unstable();
        let (mut space, mut at) = (Space { end: len - len % BLOCK, ..Space::default() }, 0);
        for Extent { begin, end } in used {
            if begin < at || end > space.end {
                let reason = format!("bytes {begin} to {end} are needed, it has {at} to {len}");
                return Err(StoreError::Corrupt(reason));
            }
            space.free(Extent { begin: at, end: begin });
            at = end;
        }
        space.free(Extent { begin: at, end: space.end });
        Ok(space)
    }

    /// Writes bytes into free blocks, and fills the last block with zeros. Says where they begin.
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

    /// Nobody needs these blocks any more, not after a crash either.
    pub(super) fn free(&mut self, extent: Extent) {
        if extent.len() > 0 {
            self.spare.add(extent);
        }
    }

    /// Spare bytes that the file system would take back.
    pub(super) fn returnable(&self) -> u64 {
        match self.spare.ends.last_key_value() {
            Some(_) if !self.is_without_holes => self.spare.bytes,
            Some((begin, end)) if *end == self.end => end - begin,
            _ => 0,
        }
    }

    /// Gives about so many of those bytes back, the last ones first. A file that ends in free blocks is cut.
    pub(super) fn give_back(&mut self, file: &dyn StateFile, bytes: u64) -> io::Result<()> {
        let mut left = bytes.next_multiple_of(BLOCK);
        while left > 0 && self.returnable() > 0 {
            let extent = self.spare.take_last(left).expect("some blocks are spare");
            left -= extent.len();
            if extent.end == self.end || file.punch_hole(extent.begin, extent.len())? {
                probe!("free space of the state given back");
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

    /// Bytes that the file takes on the disk.
    pub(super) fn size(&self) -> u64 {
        self.end - self.holes.bytes
    }

    /// Asserts that every block is in use, spare or in a hole, and only one of these.
    pub(super) fn check_invariants(&self, mut used: Vec<Extent>) {
        used.extend(self.spare.iter().chain(self.holes.iter()));
        used.sort_unstable();
        let mut at = 0;
        for Extent { begin, end } in used {
            assert_eq!(begin, at, "an extent begins where the one before ends");
            at = end;
        }
        assert_eq!(at, self.end, "the last extent ends with the file");
    }
}
