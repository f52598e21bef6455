//! Tests of recycled segments: stale bytes are never taken for batches, and never mask corruption.

use super::*;
use crate::wal::layout::{BatchHeader, PAGE, SegmentHeader, encode_batch};

const SEGMENT_BYTES: u64 = 6 * PAGE as u64;
const THIRD: &str = "wal/0000000000000003.wal";
const SPARE: &str = "wal/0000000000000001.wal.spare";

fn reopen(disk: &MemoryDisk) -> Result<Recovered, WalError> {
    open_with_spares(disk, SEGMENT_BYTES, 1).map(|(_, recovered)| recovered)
}

/// Appends and syncs one entry with a payload of `len` bytes.
fn put(wal: &mut Wal, len: usize) -> Result<(), WalError> {
    now(wal.append(&batch(None, vec![entry(wal.last_index() + 1, 1, &"v".repeat(len))])))?;
    now(wal.sync())
}

/// Builds a WAL in which segment 1 (entries 1 to 5) has become a spare, and segment 2 is filled by entries 6 to 9 and
/// the compaction record. Every entry's payload is `value`.
fn with_a_spare(value: &[u8]) -> (MemoryDisk, Wal) {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open_with_spares(&disk, SEGMENT_BYTES, 1).unwrap();
    for index in 1..=9 {
        let payload = Payload::Command(Bytes::copy_from_slice(value));
        now(wal.append(&batch(None, vec![Entry { term: 1, index, payload }]))).unwrap();
        now(wal.sync()).unwrap();
    }
    assert_eq!(cut(&mut wal, &mark(5, 1)), 1);
    assert_eq!(disk.names(), [SPARE, SECOND]);
    (disk, wal)
}

/// Builds a WAL whose segment 3 is recycled: one page for the header, one each for entries 10 to 12, and two stale
/// pages. Also returns the file's contents from before it was reused.
fn recycled(value: &[u8]) -> (MemoryDisk, Wal, Vec<u8>) {
    let (disk, mut wal) = with_a_spare(value);
    let old = disk.bytes(SPARE);
    for _ in 10..=12 {
        put(&mut wal, 3).unwrap();
    }
    assert_eq!(disk.names(), [SECOND, THIRD]);
    assert_eq!(disk.bytes(THIRD)[4 * PAGE..], old[4 * PAGE..]);
    (disk, wal, old)
}

/// Returns the last index that recovery finds if segment 3 contains `bytes`, or `None` if it reports corruption.
fn last_with(disk: &MemoryDisk, bytes: Vec<u8>) -> Option<u64> {
    let disk = disk.copy();
    disk.set_bytes(THIRD, bytes);
    match reopen(&disk) {
        Ok(recovered) => Some(recovered.last_index()),
        Err(WalError::Corrupt { .. }) => None,
        Err(other) => panic!("{other}"),
    }
}

/// Returns the end offset of the batch that starts on page `page`.
fn end_on(bytes: &[u8], page: usize) -> usize {
    let stamp = SegmentHeader::decode(bytes).unwrap().stamp();
    page * PAGE + decode_batch(&bytes[page * PAGE..], stamp).unwrap().len()
}

#[test]
fn stale_bytes_are_not_a_torn_tail() {
    let (disk, ..) = recycled(b"old");
    assert_eq!(disk.bytes(THIRD)[8], 3, "a recycled segment must have format version 3");
    let mut scan = Scan::default();
    scan.read(3, &disk.bytes(THIRD));
    assert_eq!((scan.last(), scan.recycled_end()), (12, Some(end_on(&disk.bytes(THIRD), 3))));
    let (mut wal, recovered) = open_sized(&disk, SEGMENT_BYTES).unwrap();
    assert_eq!((recovered.last_index(), recovered.torn_bytes), (12, 0));
    put(&mut wal, 3).unwrap();
    assert_eq!(reopen(&disk).unwrap().last_index(), 13);
}

#[test]
fn a_value_that_looks_like_a_later_batch_proves_nothing() {
    let mut value = Vec::new();
    let header = BatchHeader { segment: 3, sequence: 1000, durable_to: 999, prev_crc: 0 };
    encode_batch(&mut value, Stamp::plain(IDENTITY), header, &[]);
    let (disk, ..) = recycled(&value);
    assert_eq!(reopen(&disk).unwrap().last_index(), 12);
}

#[test]
fn a_write_torn_at_any_byte_recovers_the_preceding_batches() {
    let (disk, _, old) = recycled(&[7; 3000]);
    let new = disk.bytes(THIRD);
    for page in 1..=3 {
        let end = end_on(&new, page);
        for len in page * PAGE..=end {
            let bytes = [&new[..len], &old[len..]].concat();
            let whole = page - usize::from(bytes[..end] != new[..end]);
            assert_eq!(last_with(&disk, bytes), Some(9 + whole as u64), "write torn at byte {len}");
        }
    }
}

#[test]
fn every_flip_and_every_lost_write_is_refused_but_in_the_last_batch() {
    let (disk, _, old) = recycled(b"old");
    let new = disk.bytes(THIRD);
    for page in 0..6 {
        let expected = [None, None, None, Some(11), Some(12), Some(12)][page];
        let (start, next) = (page * PAGE, (page + 1) * PAGE);
        let end = if (1..=3).contains(&page) { end_on(&new, page) } else { start + 110 };
        for at in start..end {
            let mut bytes = new.clone();
            bytes[at] ^= 0x10;
            assert_eq!(last_with(&disk, bytes), expected, "bit flip at byte {at}");
        }
        let bytes = [&new[..start], &old[start..next], &new[next..]].concat();
        assert_eq!(last_with(&disk, bytes), expected, "lost write of page {page}");
    }
}

#[test]
fn a_full_segment_holds_no_old_bytes() {
    let (disk, mut wal, old) = recycled(b"old");
    put(&mut wal, 3 * PAGE).unwrap();
    assert_eq!(reopen(&disk.copy()).unwrap().last_index(), 13);
    let mut bytes = disk.bytes(THIRD);
    assert_eq!(damage_in(THIRD, &bytes, IDENTITY), None);
    assert_eq!(damage_in(THIRD, &old, IDENTITY), Some(0), "losing every write must be detected");
    bytes[3 * PAGE + 20] ^= 1;
    assert!(damage_in(THIRD, &bytes, IDENTITY).is_some());
    assert_eq!(last_with(&disk, bytes), None);
}

#[test]
fn rolls_and_compactions_survive_power_loss_in_any_sync() {
    for (syncs, seed) in (0..24).flat_map(|syncs| (0..8u64).map(move |seed| (syncs, seed))) {
        let (disk, mut wal) = with_a_spare(b"old");
        disk.interrupt_after(Some(syncs));
        let mut acknowledged = wal.last_index();
        let mut step = || -> Result<(), WalError> {
            put(&mut wal, 2 * PAGE)?;
            acknowledged += 1;
            now(wal.cut(&mark(acknowledged - 1, 1)))?;
            now(wal.remove_oldest(true)).map(drop)
        };
        while step().is_ok() {}
        disk.interrupt_after(None);
        let mut state = seed;
        disk.lose_power(&mut |below| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % below
        });
        let last = reopen(&disk).unwrap().last_index();
        assert!((acknowledged..=acknowledged + 1).contains(&last), "sync {syncs}, seed {seed}");
    }
}

#[test]
fn spares_are_limited_and_deleted_at_startup_or_on_a_full_disk() {
    let spares = |disk: &MemoryDisk| disk.names().iter().filter(|it| it.contains("spare")).count();
    for (len, has_space, kept) in [(3 * PAGE, true, 2), (3 * PAGE, false, 0), (7 * PAGE, true, 1)] {
        let disk = MemoryDisk::default();
        let (mut wal, _) = open_with_spares(&disk, SEGMENT_BYTES, 2).unwrap();
        for _ in 0..5 {
            put(&mut wal, len).unwrap();
        }
        now(wal.cut(&mark(5, 1))).unwrap();
        now(wal.sync()).unwrap();
        while now(wal.remove_oldest(has_space)).unwrap() {}
        // With oversized entries, only the first segment is small enough to keep: it has no entries.
        assert_eq!(spares(&disk), kept, "entries of {len} bytes");
        let started = disk.copy();
        reopen(&started).unwrap();
        now(wal.remove_spares()).unwrap();
        assert_eq!((spares(&started), spares(&disk)), (0, 0));
    }
}

fn has_recycled(disk: &MemoryDisk) -> bool {
    disk.names().iter().any(|name| crate::wal::is_recycled(&disk.bytes(name)))
}

#[test]
fn a_log_that_stops_recycling_keeps_its_entries_until_they_are_cut() {
    let (disk, mut wal, _) = recycled(b"old");
    assert!(!now(wal.stop_recycling()).unwrap());
    assert_eq!(reopen(&disk.copy()).unwrap().entries.len(), 7);
    now(wal.cut(&mark(12, 1))).unwrap();
    assert!(now(wal.stop_recycling()).unwrap());
    let ever_recycles = |wal: &mut Wal| {
        (0..20).any(|_| {
            put(wal, 3).unwrap();
            cut(wal, &mark(wal.last_index(), 1));
            has_recycled(&disk)
        })
    };
    assert!(!ever_recycles(&mut wal));
    wal.resume_recycling();
    assert!(ever_recycles(&mut wal));
}

#[test]
fn overwritten_entries_and_a_restart_keep_no_recycled_segment() {
    let (disk, mut wal, _) = recycled(b"old");
    now(wal.append(&batch(None, vec![entry(10, 2, "instead of 10 to 12")]))).unwrap();
    now(wal.cut(&mark(10, 2))).unwrap();
    now(wal.sync()).unwrap();
    let (mut wal, _) = open_with_spares(&disk, SEGMENT_BYTES, 1).unwrap();
    assert!(has_recycled(&disk));
    assert!(now(wal.stop_recycling()).unwrap() && !has_recycled(&disk));
    assert_eq!(reopen(&disk).unwrap().last_index(), 10);
}
