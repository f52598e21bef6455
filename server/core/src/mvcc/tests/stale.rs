//! Tests that a stale page in the file causes either a correct result or an error, never wrong data.

use super::disk::Disk;
use super::{Greedy, IDENTITY, UNCACHED, apply_one, exported, put};
use crate::command::Body;
use crate::limits::StoreLimits;
use crate::mvcc::{History, ScanCursor, Store, StoreError};

/// Writes and flushes enough for the file to reuse its pages.
fn fill(store: &Store, value: &str) {
    for key in 0..120 {
        let value = value.repeat(1 + key % 40);
        apply_one(store, Body::Put(put(&format!("key{}", key % 50), &value))).unwrap();
        if key % 7 == 0 {
            store.flush().unwrap();
        }
    }
    store.flush().unwrap();
}

fn backup(store: &Store) -> Result<usize, StoreError> {
    let (whole, mut walk, mut records) = (store.whole()?, ScanCursor::default(), 0);
    loop {
        let changes = whole.changes(&mut walk, 1 << 10)?.len();
        if changes == 0 {
            return Ok(records);
        }
        records += changes;
    }
}

fn history(store: &Store) -> Result<History, StoreError> {
    let everything = &mut Greedy(|_: &[u8]| true);
    Ok(store.events(everything, 2, i64::MAX - 1, usize::MAX)?.expect("nothing is compacted"))
}

/// Asserts for both backends that `read` detects every stale page that would change its result.
fn assert_correct_or_error<T: PartialEq + std::fmt::Debug>(
    read: impl Fn(&Store) -> Result<T, StoreError>,
) {
    for is_redb in [false, true] {
        assert_correct_or_error_with(StoreLimits { is_redb, ..UNCACHED }, &read);
    }
}

fn assert_correct_or_error_with<T: PartialEq + std::fmt::Debug>(
    limits: StoreLimits,
    read: impl Fn(&Store) -> Result<T, StoreError>,
) {
    let (disk, older) = {
        let disk = Disk::default();
        let store = Store::open(disk.file(), IDENTITY, limits).unwrap();
        fill(&store, "old");
        let older = disk.copy();
        fill(&store, "new");
        drop(store);
        (disk, older)
    };
    let open = |disk: &Disk| Store::open(disk.file(), IDENTITY, limits).unwrap();
    let truth = read(&open(&disk.copy())).unwrap();
    let mut found = 0;
    for page in disk.pages_changed_since(&older) {
        let disk = disk.copy();
        let store = open(&disk);
        disk.go_back(page, &older);
        match read(&store) {
            Ok(told) => assert_eq!(told, truth, "stale page {page} changed the result"),
            Err(_) => found += 1,
        }
    }
    assert!(found > 0, "no stale page was detected");
}

#[test]
fn the_kv_hash_is_correct_or_an_error() {
    assert_correct_or_error(|store| Ok(store.hash_kv(0)?.unwrap()));
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_backup_is_complete_or_an_error() {
    assert_correct_or_error(backup);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_snapshot_is_complete_or_an_error() {
    assert_correct_or_error(|store| exported(store).map(|(_, chunks)| chunks));
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn watch_history_is_complete_or_an_error() {
    assert_correct_or_error(history);
}
