//! Tests the segment backend under garbage collection, power loss, stale blocks and corruption.

mod full;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;

use super::manifest::COPIES;
use super::space::{BLOCK, Extent, Space};
use super::{DamagedFile, Found, Segments};
use crate::mvcc::StoreError;
use crate::mvcc::record::{Record, Revision};
use crate::mvcc::storage::{Batch, Parts as _, ReadView, ScanRange, Storage as _};
use crate::mvcc::tests::cases;
use crate::mvcc::tests::disk::Disk;

const SEGMENT_BYTES: usize = 32 << 10;
const VALUE_BYTES: usize = 1000;
const ALL: ScanRange = (Bound::Unbounded, Bound::Unbounded);

fn revision(main: i64) -> Revision {
    Revision { main, sub: 0 }
}

fn sealed(main: i64) -> Bytes {
    let value = Bytes::from(vec![main as u8; VALUE_BYTES]);
    let key = Bytes::from(format!("key-{main}."));
    Record { key, value, create_revision: main, version: 1, lease: 0 }.seal(revision(main)).into()
}

fn write(file: &Segments, added: impl IntoIterator<Item = i64>, removed: &[i64], is_durable: bool) {
    let records: Vec<_> = added.into_iter().map(|main| (revision(main), sealed(main))).collect();
    let removed: Vec<_> = removed.iter().copied().map(revision).collect();
    let batch = Batch { records: &records, removed: &removed, ..Batch::default() };
    file.write(&batch, is_durable).unwrap();
}

fn begin(disk: &Disk) -> Segments {
    let file = Segments::begin(disk.file(), SEGMENT_BYTES).unwrap();
    write(&file, [], &[], true);
    file
}

fn open(disk: &Disk) -> Result<Segments, StoreError> {
    Segments::open(disk.file(), SEGMENT_BYTES)
}

/// Returns the revisions in a view, asserting that its outlines and its records agree.
fn held(view: &dyn ReadView) -> Result<BTreeSet<i64>, StoreError> {
    let (mut outlined, mut read) = (Vec::new(), Vec::new());
    view.outlines(None, usize::MAX, &mut |outline| {
        outlined.push(outline.revision.main);
        Ok(())
    })?;
    view.records(ALL, &mut |at, found| {
        Record::look(at, found)?;
        assert_eq!(found, sealed(at.main));
        read.push(at.main);
        Ok(true)
    })?;
    assert_eq!(outlined, read);
    Ok(read.into_iter().collect())
}

fn found(disk: &Disk) -> Result<BTreeSet<i64>, StoreError> {
    held(&*open(disk)?.view()?)
}

/// Alternates commits and garbage collection, as a member does, until there is no work left.
fn settle(file: &Segments) {
    for _ in 0..1000 {
        write(file, [], &[], true);
        if !file.is_untidy() {
            return;
        }
        file.tidy().unwrap();
    }
    panic!("garbage collection did not finish in 1000 steps");
}

proptest! {
    #![proptest_config(cases(24))]

    /// Simulates a power loss before each fsync and after each step, while old read views stay open.
    #[test]
    fn commits_are_atomic_under_power_loss_and_read_views_are_stable(
        steps in prop::collection::vec((0..30i64, any::<u64>(), 0..4u8), 1..25),
    ) {
        let disk = Disk::default();
        let file = begin(&disk);
        let (mut now, mut durable, mut next) = (BTreeSet::new(), BTreeSet::new(), 1);
        let mut readers: Vec<(Arc<dyn ReadView>, BTreeSet<i64>)> = Vec::new();
        for (added, coins, what) in steps {
            now.extend(next..next + added);
            let goes = |main: &i64| (coins >> (main % 64)).is_multiple_of(4);
            let removed: Vec<i64> = now.extract_if(.., goes).collect();
            let mut turn = 0;
            let mut toss = || {
                turn += 1;
                coins.rotate_left(turn) & 1 == 0
            };
            let moments = disk.before_syncs(|| write(&file, next..next + added, &removed, what == 0));
            next += added;
            for moment in moments {
                let left = found(&moment.after_power_loss(&mut toss)).unwrap();
                prop_assert!(left == durable || left == now);
            }
            match what {
                0 => durable.clone_from(&now),
                1 => readers.push((file.view().unwrap(), now.clone())),
                _ => file.tidy().unwrap(),
            }
            prop_assert_eq!(&found(&disk.after_power_loss(&mut toss)).unwrap(), &durable);
            prop_assert_eq!(&held(&*file.view().unwrap()).unwrap(), &now);
        }
        for _ in 0..3 {
            write(&file, [], &[], true);
            file.tidy().unwrap();
        }
        for (view, then) in readers {
            prop_assert_eq!(held(&*view).unwrap(), then);
        }
        settle(&file);
    }
}

#[test]
fn space_is_reclaimed_for_any_removal_pattern() {
    let kinds: [fn(&i64) -> bool; 3] =
        [|main| *main < 1500, |main| *main > 500, |main| main % 4 > 0];
    for is_removed in kinds {
        let disk = Disk::default();
        let file = begin(&disk);
        (0..200).for_each(|n| write(&file, n * 10..n * 10 + 10, &[], n % 20 == 0));
        let (removed, kept): (Vec<i64>, Vec<i64>) = (0..2000).partition(is_removed);
        write(&file, [], &removed, false);
        settle(&file);
        let alive = (kept.len() * VALUE_BYTES) as u64;
        assert!(
            file.size() < alive * 14 / 10 + 3 * SEGMENT_BYTES as u64,
            "{file:?} for {alive} live bytes"
        );
        assert!(disk.used_bytes() as u64 <= file.size(), "released blocks must read as zeros");
        assert!(found(&disk).unwrap().into_iter().eq(kept));
    }
}

#[test]
fn many_small_commits_leave_few_segments() {
    let file = begin(&Disk::default());
    for main in 0..300 {
        write(&file, [main], &[], true);
        file.tidy().unwrap();
    }
    let segments = file.state().tables().segments.len();
    assert!(segments < 50, "{segments} segments");
}

#[test]
fn a_write_copies_few_entries_of_the_list() {
    let file = begin(&Disk::default());
    (0..100).for_each(|n| write(&file, [2 * n, 2 * n + 1], &[], true));
    let before = file.state().tables();
    write(&file, [200], &[100], true);
    let after = file.state().tables();
    let pairs = before.segments.iter().zip(after.segments.iter());
    let shared = pairs.filter(|(before, after)| std::ptr::eq(*before, *after)).count();
    assert!((90..100).contains(&shared), "{shared} of 100 entries are shared");
}

#[test]
fn a_batch_may_have_more_than_four_gibibytes() {
    // All records share one buffer; the tables never inspect its contents.
    let shared = Bytes::from(vec![0; 1 << 20]);
    let records: Vec<_> = (0..5000).map(|main| (revision(main), shared.clone())).collect();
    let mut tables = Arc::unwrap_or_clone(begin(&Disk::default()).state().tables());
    let removed = [revision(4500)];
    tables.take(&Batch { records: &records, removed: &removed, ..Batch::default() }).unwrap();
    tables.segments.check_invariants();
    let mut read = Vec::new();
    let scanned = tables.records(ALL, &mut |at, _| {
        read.push(at.main);
        Ok(true)
    });
    scanned.unwrap();
    assert!(read.into_iter().eq((0..5000).filter(|main| *main != 4500)));
}

#[test]
fn a_walk_drops_each_segment_from_the_cache_when_it_enters_it() {
    let disk = Disk::default();
    let file = begin(&disk);
    (0..3).for_each(|n| write(&file, n * 10..n * 10 + 10, &[], true));
    let tables = file.state().tables();
    for main in 0..30 {
        file.forget_cached(Bound::Excluded(revision(main - 1)), 1).unwrap();
        let extent = tables.segments[main as usize / 10].segment.label().unwrap().extent();
        let entered = (main % 10 == 0).then_some((extent.begin, extent.len()));
        assert_eq!(disk.take_forgotten(), entered.as_slice(), "before record {main}");
    }
    file.forget_cached(Bound::Excluded(revision(5)), u64::MAX).unwrap();
    assert_eq!(disk.take_forgotten().len(), 2);
}

#[test]
fn a_damaged_record_is_not_copied() {
    let disk = Disk::default();
    let file = begin(&disk);
    write(&file, 70..80, &[], true);
    write(&file, [], &[71], true);
    disk.flip_bit_of(&[77; VALUE_BYTES]);
    let copied = file.copy_next(Bound::Unbounded);
    assert!(matches!(copied, Err(StoreError::Record { revision, .. }) if revision.main == 77));
}

#[test]
fn startup_reads_no_values() {
    let disk = Disk::default();
    write(&begin(&disk), 1..100, &[], true);
    disk.flip_bit_of(&[77; VALUE_BYTES]);
    let view = open(&disk).unwrap().view().unwrap();
    view.outlines(None, usize::MAX, &mut |_| Ok(())).unwrap();
    assert!(
        matches!(held(&*view), Err(StoreError::Record { revision, .. }) if revision.main == 77)
    );
}

#[test]
fn corrupt_metadata_is_detected_and_repaired() {
    let disk = Disk::default();
    let file = begin(&disk);
    let mut batch = Batch { leases: vec![(7, Some(b"a lease".to_vec()))], ..Batch::default() };
    batch.put("name", &"a value by name");
    file.write(&batch, false).unwrap();
    write(&file, 1..20, &[], true);
    // This matches only the outline, where the key is followed by the create revision instead of the value length.
    let outline = b"key-5.\x0a\x02";
    for (part, stops_a_start) in
        [(&b"a value by name"[..], true), (outline, true), (b"a lease", true), (b"mettle-s", false)]
    {
        assert!(file.is_whole(ALL).unwrap());
        disk.flip_bit_of_all(part, if stops_a_start { usize::MAX } else { 1 });
        assert_eq!(found(&disk.copy()).is_err(), stops_a_start);
        assert!(!file.is_whole(ALL).unwrap());
        write(&file, [], &[], true);
        assert!(found(&disk.copy()).unwrap().into_iter().eq(1..20));
    }
}

#[test]
fn opening_repairs_either_superblock_from_the_other() {
    let disk = Disk::default();
    write(&begin(&disk), 1..4, &[], true);
    let intact = disk.copy();
    let [first, second] = COPIES.map(|at| 8 * at as usize);
    for bit in [first, second] {
        disk.flip_bit(bit);
        assert!(found(&disk).unwrap().into_iter().eq(1..4));
        assert!(disk.pages_changed_since(&intact).is_empty(), "bit {bit} is not repaired");
    }
    disk.flip_bit(first);
    disk.flip_bit(second);
    assert!(matches!(found(&disk), Err(StoreError::Corrupt(_))));
}

#[test]
fn salvage_loses_a_key_only_if_its_record_and_the_outlines_are_damaged() {
    let intact = Disk::default();
    write(&begin(&intact), 2..5, &[], true);
    let mut bytes = vec![0; intact.len_bytes()];
    intact.file().read(0, &mut bytes).unwrap();
    let bit_of = |part: &[u8]| 8 * bytes.windows(part.len()).position(|it| it == part).unwrap();
    // In an outline, the key is followed by the create revision, the version, the lease and two bytes of length.
    let outline = b"key-3.\x06\x02\x00";
    let (value, key) = (bit_of(&[3; VALUE_BYTES]), bit_of(outline));
    let top_of_length = key + 8 * (outline.len() + 1) + 6;
    for (bits, expected) in [
        (vec![], "2, 3, 4"),
        (vec![key], "2, 3, 4"),
        (vec![top_of_length], "2, 3, 4"),
        (vec![value], "2, damaged 3, 4"),
        (vec![value, key], "2, lost 3.0 to 3, 4"),
        (vec![value, top_of_length], "2, lost 2.1 to 4"),
    ] {
        let disk = intact.copy();
        for bit in bits {
            disk.flip_bit(bit);
        }
        let (file, mut seen) = (DamagedFile::open(disk.file()).unwrap(), Vec::new());
        file.records(&mut |found| {
            seen.push(match found {
                Found::Intact(at, record) => {
                    assert_eq!(record, sealed(at.main));
                    at.main.to_string()
                }
                Found::Damaged(outline) => format!("damaged {}", outline.revision.main),
                Found::Lost { first, last } => {
                    format!("lost {}.{} to {}", first.main, first.sub, last.main)
                }
            });
            Ok(())
        })
        .unwrap();
        assert_eq!(seen.join(", "), expected);
    }
}

#[test]
fn a_stale_block_is_detected_or_harmless() {
    let disk = Disk::default();
    let file = begin(&disk);
    (1..20).for_each(|main| write(&file, [main], &[main - 5], true));
    let older = disk.copy();
    (20..40).for_each(|main| write(&file, [main], &[main - 5], true));
    let mut refused = 0;
    for block in disk.pages_changed_since(&older) {
        let disk = disk.copy();
        disk.go_back(block, &older);
        match found(&disk) {
            Ok(left) => assert!(left.into_iter().eq(35..40), "block {block}"),
            Err(_) => refused += 1,
        }
    }
    assert!(refused >= 5, "only {refused} stale blocks were detected");
}

#[test]
#[should_panic(expected = "extents overlap or leave a gap")]
fn a_block_cannot_be_both_used_and_free() {
    let first = Extent { begin: 0, end: BLOCK };
    let mut space = Space::around(vec![first], 2 * BLOCK).unwrap();
    space.check_invariants(vec![first]);
    space.free(first);
    space.check_invariants(vec![first]);
}
