//! Tests segment garbage collection on a full disk.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::ops::{Bound, Range};
use std::sync::{Arc, Mutex};

use super::{BLOCK, SEGMENT_BYTES, Segments, found, write};
use crate::mvcc::storage::{Copied, Parts as _, Storage as _};
use crate::mvcc::tests::disk::Disk;
use crate::platform::StateFile;

/// The size of the ballast (space reserved for when the disk fills up) in blocks: four segments.
const BALLAST: u64 = 4 * SEGMENT_BYTES as u64 / BLOCK;

/// A file on a disk with a block quota. The first write that exceeds the quota releases the ballast.
#[derive(Clone, Debug, Default)]
struct Tight {
    disk: Disk,
    blocks: Arc<Mutex<Blocks>>,
}

#[derive(Debug, Default)]
struct Blocks {
    taken: BTreeSet<u64>,
    room: u64,
    ballast: u64,
}

impl Tight {
    /// Returns the number of blocks still available to the WAL.
    fn left(&self) -> u64 {
        let blocks = self.blocks.lock().unwrap();
        blocks.room + blocks.ballast - blocks.taken.len() as u64
    }

    fn release(&self, bytes: Range<u64>) {
        self.blocks.lock().unwrap().taken.retain(|block| !bytes.contains(&(block * BLOCK)));
    }
}

impl StateFile for Tight {
    fn size(&self) -> io::Result<u64> {
        self.disk.size()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.disk.read(offset, out)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut blocks = self.blocks.lock().unwrap();
        let Blocks { taken, room, ballast } = &mut *blocks;
        for block in offset / BLOCK..(offset + bytes.len() as u64).div_ceil(BLOCK) {
            if !taken.contains(&block) && taken.len() as u64 == *room {
                if *ballast == 0 {
                    return Err(ErrorKind::QuotaExceeded.into());
                }
                *room += std::mem::take(ballast);
            }
            taken.insert(block);
        }
        self.disk.write(offset, bytes)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.release(len..u64::MAX);
        self.disk.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.sync_data()
    }

    fn punch_hole(&self, offset: u64, len: u64) -> io::Result<bool> {
        self.release(offset..offset + len);
        self.disk.punch_hole(offset, len)
    }

    fn is_on_reserve(&self) -> bool {
        self.blocks.lock().unwrap().ballast == 0
    }
}

/// Returns a file of fifty segments with every other record removed, on a disk that is full except for the ballast.
fn full(ballast: u64) -> (Tight, Segments) {
    let tight = Tight::default();
    tight.blocks.lock().unwrap().room = 1 << 20;
    let file = Segments::begin(Box::new(tight.clone()), SEGMENT_BYTES).unwrap();
    (0..50).for_each(|n| write(&file, n * 40..n * 40 + 40, &[], false));
    write(&file, [], &(0..2000).step_by(2).collect::<Vec<i64>>(), false);
    write(&file, [], &[], true);
    let mut blocks = tight.blocks.lock().unwrap();
    blocks.room = blocks.taken.len() as u64;
    blocks.ballast = ballast;
    drop(blocks);
    (tight, file)
}

#[test]
fn garbage_collection_reclaims_space_and_leaves_half_of_the_ballast() {
    let (tight, file) = full(BALLAST);
    let before = file.size();
    let tidy = || {
        for _ in 0..60 {
            file.tidy().unwrap();
            assert!(tight.left() >= BALLAST / 2, "{} blocks are left", tight.left());
        }
    };
    let reader = file.view().unwrap();
    tidy();
    drop(reader);
    write(&file, [], &[], true);
    // Leave a record buffered for the first commit that garbage collection triggers.
    write(&file, [2001], &[], false);
    tidy();
    assert!(file.size() < before * 3 / 4, "{file:?}, initially {before} bytes");
    assert!(found(&tight.disk).unwrap().into_iter().eq((1..2002).step_by(2)));
}

#[test]
fn a_rewrite_on_a_full_disk_releases_its_blocks() {
    let (tight, file) = full(3);
    assert!(matches!(file.copy_next(Bound::Unbounded), Ok(Copied::NoRoom)));
    assert_eq!(tight.left(), 3);
    write(&file, [], &[], true);
}
