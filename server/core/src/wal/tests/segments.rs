//! Tests that the WAL keeps its contents while segments are preallocated, rolled and removed.

use super::*;

/// Small writes must rarely extend the file, because a sync then has to write the file length too.
#[test]
fn a_segment_grows_by_many_small_writes_at_a_time() {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open_sized(&disk, 16 << 20).unwrap();
    let mut lengths = vec![disk.bytes(FIRST).len()];
    for index in 1..=300 {
        now(wal.append(&batch(None, vec![entry(index, 1, "small")]))).unwrap();
        now(wal.sync()).unwrap();
        lengths.push(disk.bytes(FIRST).len());
    }
    lengths.dedup();
    assert!(lengths.len() <= 4, "{lengths:?}");
    now(wal.append(&batch(None, vec![entry(301, 1, &"large".repeat(1 << 18))]))).unwrap();
    now(wal.sync()).unwrap();
    assert_eq!(open_sized(&disk, 16 << 20).unwrap().1.last_index(), 301);
}

#[test]
fn every_segment_repeats_the_incarnation() {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open_sized(&disk, 20_000).unwrap();
    now(wal.begin_life(LIFE)).unwrap();
    for index in 1..20 {
        now(wal.append(&batch(None, vec![entry(index, 1, &"x".repeat(3000))]))).unwrap();
        now(wal.sync()).unwrap();
    }
    cut(&mut wal, &mark(15, 1));
    let (mut wal, recovered) = open_sized(&disk, 20_000).unwrap();
    assert!(
        !disk.names().iter().any(|name| FIRST.ends_with(name)),
        "the segment with the original incarnation record must have been removed"
    );
    assert_eq!(recovered.life, LIFE);
    let next = BootId { boot: 2, ..LIFE };
    now(wal.begin_life(next)).unwrap();
    assert_eq!(open(&disk).unwrap().1.life, next);
}

#[test]
fn segments_roll_and_read_back() {
    let disk = long_log();
    assert!(disk.names().len() > 4, "{:?}", disk.names());
    let (_, recovered) = open_sized(&disk, 20_000).unwrap();
    assert_eq!(recovered.entries.len(), 40);
    assert_eq!(recovered.hard_state, hard(1, 1, 40));
}

#[test]
fn a_cut_removes_whole_segments_and_keeps_state_and_mark() {
    let disk = long_log();
    let (mut wal, _) = open_sized(&disk, 20_000).unwrap();
    assert!(cut(&mut wal, &mark(25, 1)) > 1);
    assert_eq!(cut(&mut wal, &mark(25, 1)), 0, "a repeated compaction must remove nothing");
    assert!(!disk.names().contains(&FIRST.to_owned()));
    let (_, recovered) = open_sized(&disk, 20_000).unwrap();
    assert_eq!(recovered.snapshot, mark(25, 1));
    assert_eq!(recovered.hard_state, hard(1, 1, 40));
    let kept: Vec<u64> = recovered.entries.iter().map(|entry| entry.index).collect();
    assert_eq!(kept, (26..=40).collect::<Vec<_>>());
}

#[test]
fn an_installed_snapshot_ends_the_log_before_it() {
    let disk = long_log();
    let (mut wal, _) = open_sized(&disk, 20_000).unwrap();
    let append = AppendBatch {
        snapshot: Some(mark(90, 4)),
        ..batch(Some(hard(4, 0, 90)), vec![entry(91, 4, "after")])
    };
    now(wal.append(&append)).unwrap();
    now(wal.sync()).unwrap();
    let (mut wal, recovered) = open_sized(&disk, 20_000).unwrap();
    assert_eq!(recovered.snapshot, mark(90, 4));
    assert_eq!(recovered.entries, append.entries);
    assert!(cut(&mut wal, &mark(91, 4)) > 3);
    let (_, recovered) = open_sized(&disk, 20_000).unwrap();
    assert_eq!((recovered.snapshot, recovered.entries), (mark(91, 4), vec![]));
}

#[test]
fn foreign_files_do_not_belong_to_the_wal() {
    let disk = long_log();
    let own = now(own_paths(&disk)).unwrap();
    assert_eq!(own, now(segment_paths(&disk)).unwrap());
    for name in ["wal/lost+found", "wal/LOCK", &format!("{FIRST}.new"), &format!("{FIRST}.spare")] {
        now(disk.open(name, Open::Truncate)).unwrap();
    }
    assert_eq!(
        now(own_paths(&disk)).unwrap().len(),
        own.len() + 2,
        "recovery copies and spare files belong to the WAL"
    );
    assert!(
        now(own_paths(&MemoryDisk::default())).unwrap().is_empty(),
        "an empty disk has no WAL files"
    );
}
