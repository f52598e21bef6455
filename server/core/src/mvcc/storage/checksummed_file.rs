//! A file wrapper that verifies reads against an in-memory checksum of each block.
//!
//! redb trusts what it reads: a corrupt page can make it panic, and panic again while unwinding, which aborts the
//! process. So a read fails here if a block differs from what was last written or read. This costs 4 bytes per block.

use std::fmt;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{RwLock, RwLockReadGuard};

use crate::platform::StateFile;
use crate::{planted, probe};

/// redb's page size in bytes.
const BLOCK_BYTES: usize = 4096;

/// The placeholder checksum of a block that has not been fully read or written yet.
const UNKNOWN: u32 = 0;

/// A [`StateFile`] that detects changes to blocks that it has read or written before.
pub(super) struct ChecksummedFile {
    file: Box<dyn StateFile>,
    /// Checksums by block number.
    sums: RwLock<Vec<AtomicU32>>,
}

impl ChecksummedFile {
    pub(super) fn new(file: Box<dyn StateFile>) -> io::Result<ChecksummedFile> {
        let summed = ChecksummedFile { file, sums: RwLock::default() };
        summed.grow(summed.file.size()?);
        Ok(summed)
    }

    fn sums(&self) -> RwLockReadGuard<'_, Vec<AtomicU32>> {
        self.sums.read().expect("lock poisoned")
    }

    fn grow(&self, len: u64) {
        let blocks = len.div_ceil(BLOCK_BYTES as u64) as usize;
        let mut sums = self.sums.write().expect("lock poisoned");
        sums.resize_with(blocks, || AtomicU32::new(UNKNOWN));
    }
}

impl StateFile for ChecksummedFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, out)?;
        let sums = self.sums();
        for (number, block) in whole_blocks(offset, out) {
            let (Some(known), found) = (sums.get(number), sum(block)) else { continue };
            let expected = known.load(Ordering::Relaxed);
            if planted!("record_checksum_ignored", "unchanged_page_trusted", "redb_pages_unchecked")
                && expected != UNKNOWN
            {
                continue;
            }
            match expected {
                UNKNOWN => known.store(found, Ordering::Relaxed),
                known if known == found => {}
                known => {
                    probe!("state file block fails its checksum");
                    let why =
                        format!("block {number} has checksum {found:08x}, expected {known:08x}");
                    return Err(io::Error::new(ErrorKind::InvalidData, why));
                }
            }
        }
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let sums = self.sums();
        let blocks = offset as usize / BLOCK_BYTES
            ..(offset as usize + bytes.len()).div_ceil(BLOCK_BYTES).min(sums.len());
        for known in &sums[blocks] {
            known.store(UNKNOWN, Ordering::Relaxed);
        }
        self.file.write(offset, bytes)?;
        for (number, block) in whole_blocks(offset, bytes) {
            if let Some(known) = sums.get(number) {
                known.store(sum(block), Ordering::Relaxed);
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)?;
        self.grow(len);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

impl fmt::Debug for ChecksummedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.file.fmt(f)
    }
}

/// Returns the blocks that are fully contained in `bytes`, with their block numbers.
fn whole_blocks(offset: u64, bytes: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let first = (offset as usize).div_ceil(BLOCK_BYTES);
    let skipped = first * BLOCK_BYTES - offset as usize;
    let blocks = bytes.get(skipped..).unwrap_or_default().chunks_exact(BLOCK_BYTES);
    blocks.enumerate().map(move |(number, block)| (first + number, block))
}

fn sum(block: &[u8]) -> u32 {
    crc32c::crc32c(block).max(UNKNOWN + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mvcc::tests::disk::Disk;

    #[test]
    fn a_block_is_read_as_it_was_written_or_not_at_all() {
        let disk = Disk::default();
        let file = ChecksummedFile::new(disk.file()).unwrap();
        file.set_len(4 * 4096).unwrap();
        file.write(4096, &[7; 8192]).unwrap();
        let read = |offset, len| file.read(offset, &mut vec![0; len]);
        read(0, 4 * 4096).unwrap();

        let behind = disk.file();
        behind.write(5000, &[8]).unwrap();
        assert_eq!(read(4096, 4096).unwrap_err().kind(), ErrorKind::InvalidData);
        assert_eq!(read(0, 8192).unwrap_err().kind(), ErrorKind::InvalidData);
        read(8192, 8192).unwrap();
        read(5000, 10).unwrap();

        behind.write(3 * 4096, &[1]).unwrap();
        assert!(read(3 * 4096, 4096).is_err(), "the block changed since it was first read");
        file.write(3 * 4096 + 10, &[2]).unwrap();
        read(3 * 4096, 4096).unwrap();
    }

    #[test]
    fn truncation_drops_the_checksums_of_removed_blocks() {
        let file = ChecksummedFile::new(Disk::default().file()).unwrap();
        file.set_len(8192).unwrap();
        file.write(0, &[7; 8192]).unwrap();
        file.set_len(4096).unwrap();
        file.set_len(8192).unwrap();
        file.read(0, &mut [0; 8192]).unwrap();
    }
}
