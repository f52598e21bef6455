//! A file of segments is tidied on a full disk.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::ops::{Bound, Range};
use std::sync::{Arc, Mutex};

use super::{BLOCK, SEGMENT_BYTES, Segments, found, write};
use crate::mvcc::storage::{Copied, Parts as _, Storage as _};
use crate::mvcc::tests::disk::Disk;
use crate::platform::StateFile;

/// Blocks of a ballast of four segments.
const BALLAST: u64 = 4 * SEGMENT_BYTES as u64 / BLOCK;

/// A file on a disk that counts blocks. The first write that finds none gets those of the ballast.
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
    /// Blocks that the log could have.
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

/// Every other record of fifty segments is removed. The disk has no block but those of the ballast.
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
fn tidying_wins_space_and_leaves_half_of_the_ballast() {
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
    // A record waits when the first commit comes.
    write(&file, [2001], &[], false);
    tidy();
    assert!(file.size() < before * 3 / 4, "{file:?} of {before}");
    assert!(found(&tight.disk).unwrap().into_iter().eq((1..2002).step_by(2)));
}

#[test]
fn a_copy_without_room_gives_back_what_it_took() {
    let (tight, file) = full(3);
    assert!(matches!(file.copy_next(Bound::Unbounded), Ok(Copied::NoRoom)));
    assert_eq!(tight.left(), 3);
    write(&file, [], &[], true);
}
