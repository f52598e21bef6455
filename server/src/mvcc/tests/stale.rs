//! A page of the file answers with what it held before: whoever reads gets the truth or an error.

use super::disk::Disk;
use super::{Greedy, IDENTITY, UNCACHED, apply_one, exported, put};
use crate::command::Body;
use crate::limits::StoreLimits;
use crate::mvcc::{History, Store, StoreError, Walk};

/// Puts and flushes until the file uses its pages again.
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
    let (whole, mut walk, mut records) = (store.whole()?, Walk::default(), 0);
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

/// Whether `read` finds every page out that matters to it.
fn is_truthful<T: PartialEq + std::fmt::Debug>(read: impl Fn(&Store) -> Result<T, StoreError>) {
    for is_redb in [false, true] {
        is_truthful_with(StoreLimits { is_redb, ..UNCACHED }, &read);
    }
}

fn is_truthful_with<T: PartialEq + std::fmt::Debug>(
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
            Ok(told) => assert_eq!(told, truth, "page {page} is as it was"),
            Err(_) => found += 1,
        }
    }
    assert!(found > 0, "some page matters");
}

#[test]
fn the_checksum_of_the_keys_is_true_or_an_error() {
    is_truthful(|store| Ok(store.hash_kv(0)?.unwrap()));
}

#[test]
fn a_backup_is_whole_or_an_error() {
    is_truthful(backup);
}

#[test]
fn a_snapshot_for_a_member_is_whole_or_an_error() {
    is_truthful(|store| exported(store).map(|(_, chunks)| chunks));
}

#[test]
fn a_watcher_hears_all_of_history_or_an_error() {
    is_truthful(history);
}
