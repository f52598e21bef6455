//! Tests the repair of corrupt records with copies from another store.

use super::disk::Disk;
use super::{IDENTITY, UNCACHED, all, apply_one, put};
use crate::command::{Body, RangeRequest};
use crate::limits::StoreLimits;
use crate::mvcc::record::{Record, crc_of};
use crate::mvcc::{Damage, Revision, Store, StoreError};

/// Returns a store with two segments of three records each, from revision 2 on. Values are `<word>-0`, `<word>-1`, ...
fn filled(word: &str, limits: StoreLimits) -> (Disk, Store) {
    let disk = Disk::default();
    let store = Store::open(disk.file(), IDENTITY, limits).unwrap();
    for n in 0..6 {
        apply_one(&store, Body::Put(put(&format!("key-{n}"), &format!("{word}-{n}")))).unwrap();
        if n % 3 == 2 {
            store.flush().unwrap();
        }
    }
    (disk, store)
}

fn damage(store: &Store) -> Damage {
    assert!(matches!(store.scrub(None, usize::MAX), Err(StoreError::Record { .. })));
    store.damage(None, usize::MAX).unwrap().unwrap()
}

fn lacking(damage: &Damage) -> Vec<Revision> {
    damage.lacking().map(|(revision, _)| revision).collect()
}

/// Fetches replacements from `lender`, and returns how many were accepted.
fn borrow(damage: &mut Damage, lender: &Store) -> usize {
    let lent = lender.lend(&lacking(damage), usize::MAX).unwrap();
    lent.into_iter().map(|(revision, sealed)| usize::from(damage.take(revision, sealed))).sum()
}

fn at(main: i64) -> Revision {
    Revision { main, sub: 0 }
}

#[test]
fn each_segment_is_repaired_durably_from_either_backend() {
    for is_redb in [false, true] {
        let (disk, store) = filled("value", UNCACHED);
        let (_, lender) = filled("value", StoreLimits { is_redb, ..UNCACHED });
        for value in [b"value-0", b"value-2", b"value-4"] {
            disk.flip_bit_of(value);
        }
        for expected in [vec![at(2), at(4)], vec![at(6)]] {
            let mut damage = damage(&store);
            assert_eq!(lacking(&damage), expected);
            assert_eq!(borrow(&mut damage, &lender), expected.len());
            assert!(store.mend(&damage).unwrap());
        }
        let left = Store::open(disk.after_power_loss(|| false).file(), IDENTITY, UNCACHED).unwrap();
        let read = RangeRequest { range: all(), ..RangeRequest::default() };
        for mended in [&store, &left] {
            mended.scrub(None, usize::MAX).unwrap();
            assert_eq!(mended.range(&read).unwrap(), lender.range(&read).unwrap());
        }
    }
}

#[test]
fn a_reader_names_a_damaged_record_and_reads_it_after_the_repair() {
    let read = RangeRequest { range: all(), ..RangeRequest::default() };
    // The first and the last record of a segment.
    for (value, main) in [(b"value-3", 5), (b"value-2", 4)] {
        let (disk, store) = filled("value", UNCACHED);
        let (_, lender) = filled("value", UNCACHED);
        disk.flip_bit_of(value);
        let met = store.range(&read);
        assert!(matches!(met, Err(StoreError::Record { revision, .. }) if revision == at(main)));
        let after = Some(at(main).before());
        store.scrub(after, 1).unwrap_err();
        let mut damage = store.damage(after, 1).unwrap().unwrap();
        assert_eq!(borrow(&mut damage, &lender), 1);
        assert!(store.mend(&damage).unwrap());
        assert_eq!(store.range(&read).unwrap(), lender.range(&read).unwrap());
    }
}

#[test]
fn another_record_of_the_same_revision_and_length_is_not_taken() {
    let (disk, store) = filled("value", UNCACHED);
    let (_, stranger) = filled("other", UNCACHED);
    disk.flip_bit_of(b"value-1");
    let mut damage = damage(&store);
    assert_eq!(stranger.lend(&lacking(&damage), usize::MAX).unwrap().len(), 1);
    assert_eq!(borrow(&mut damage, &stranger), 0);
    assert!(!store.mend(&damage).unwrap());
}

/// Appends the four bytes that leave a record's checksum unchanged.
fn lengthened(sealed: &[u8]) -> Vec<u8> {
    const CRC32C_POLYNOMIAL: u32 = 0x82f6_3b78;
    let register = !crc_of(sealed);
    let rewound = (0..32).fold(register, |bits, _| {
        let carry = bits >> 31;
        ((bits ^ (carry * CRC32C_POLYNOMIAL)) << 1) | carry
    });
    sealed.iter().copied().chain((register ^ rewound).to_le_bytes()).collect()
}

#[test]
fn a_replacement_is_taken_once_and_only_if_it_matches_the_outline() {
    let (disk, store) = filled("value", UNCACHED);
    let record = |main| store.lend(&[at(main)], usize::MAX).unwrap()[0].1.to_vec();
    let (neighbour, original) = (record(2), record(3));
    let (longer, mut corrupt) = (lengthened(&original), original.clone());
    assert_eq!(Record::crc(at(3), &longer).unwrap(), crc_of(&original));
    corrupt[5] ^= 1;
    disk.flip_bit_of(b"value-1");
    let mut damage = damage(&store);
    for (case, main, sealed, is_taken, has_all) in [
        ("not damaged", 2, neighbour.clone(), false, false),
        ("another revision", 3, neighbour, false, false),
        ("corrupt", 3, corrupt, false, false),
        ("another length", 3, longer, false, false),
        ("intact", 3, original.clone(), true, true),
        ("repeated", 3, original, false, true),
    ] {
        assert_eq!(damage.take(at(main), sealed.into()), is_taken, "{case}");
        assert_eq!(damage.has_all(), has_all, "{case}");
    }
}

#[test]
fn a_repair_source_skips_corrupt_or_missing_records_and_respects_the_limit() {
    let (disk, store) = filled("value", UNCACHED);
    disk.flip_bit_of(b"value-0");
    let lent = |bytes_max| -> Vec<Revision> {
        let lent = store.lend(&[at(2), at(3), at(5), at(99)], bytes_max).unwrap();
        lent.into_iter().map(|(revision, _)| revision).collect()
    };
    assert_eq!(lent(usize::MAX), [at(3), at(5)]);
    assert_eq!(lent(1), [at(3)]);
}

#[test]
fn repair_requires_intact_outlines() {
    let (disk, store) = filled("value", UNCACHED);
    // The key occurs twice: in the record and in its outline.
    disk.flip_bit_of_all(b"key-1", 2);
    assert!(matches!(store.damage(None, usize::MAX), Err(StoreError::Corrupt(_))));
}
