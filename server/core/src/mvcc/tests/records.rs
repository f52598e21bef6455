//! Tests that the write buffer respects its limit and is invisible to readers.

use bytes::Bytes;

use super::disk::Disk;
use super::{IDENTITY, all, apply_one, events_in, exported, put};
use crate::command::{Body, PutRequest};
use crate::limits::StoreLimits;
use crate::mvcc::{ScanCursor, Store};

/// Opens a store whose write buffer holds up to `unstored_bytes`.
fn store(disk: &Disk, unstored_bytes: usize) -> Store {
    let limits = StoreLimits { unstored_bytes, ..StoreLimits::default() };
    Store::open(disk.file(), IDENTITY, limits).unwrap()
}

fn fill(store: &Store) {
    for n in 0..100 {
        let value = Bytes::from(vec![n; 1000]);
        let request = PutRequest { value, ..put(&format!("key-{}", n % 30), "") };
        apply_one(store, Body::Put(request)).unwrap();
    }
}

#[test]
fn the_write_buffer_is_written_out_at_its_limit() {
    let store = store(&Disk::default(), 10_000);
    let mut most = 0;
    for n in 0..100u8 {
        let request = PutRequest { value: Bytes::from(vec![n; 1000]), ..put("key", "") };
        apply_one(&store, Body::Put(request)).unwrap();
        most = most.max(store.memory().unwrap().records.recent_bytes());
    }
    assert!((9_000..=10_000).contains(&most), "the write buffer peaked at {most} bytes");
}

#[test]
fn a_crash_loses_only_buffered_records() {
    let disk = Disk::default();
    let store = store(&disk, usize::MAX);
    fill(&store);
    store.flush().unwrap();
    apply_one(&store, Body::Put(put("later", "1"))).unwrap();
    let left = Store::open(disk.after_power_loss(|| true).file(), IDENTITY, StoreLimits::default());
    assert_eq!(left.unwrap().applied().index, 100);
}

#[test]
fn reads_do_not_depend_on_the_write_buffer() {
    let stores = [0, 7_000, usize::MAX].map(|bytes| store(&Disk::default(), bytes));
    let told = stores.each_ref().map(|store| {
        fill(store);
        let whole = store.whole().unwrap();
        let export = store.export().unwrap();
        // Flushing the write buffer must not affect views that are already open.
        store.flush().unwrap();
        apply_one(store, Body::Put(put("key-1", "new"))).unwrap();
        let (mut changes, mut walk) = (Vec::new(), ScanCursor::default());
        loop {
            let more = whole.changes(&mut walk, 3000).unwrap();
            if more.is_empty() {
                break;
            }
            changes.extend(more);
        }
        let (_, mut export) = export;
        let mut chunks = Vec::new();
        while let Some(chunk) = export.next_chunk().unwrap() {
            chunks.push(chunk);
        }
        assert_eq!(changes.len(), 100);
        let history = events_in(store, &all(), 2, 1000).unwrap().unwrap();
        (changes, chunks, history, store.hash_kv(50).unwrap(), exported(store).unwrap())
    });
    assert!(told.windows(2).all(|pair| pair[0] == pair[1]));
}

#[test]
fn an_existing_file_keeps_its_backend() {
    for [before, after] in [[false, true], [true, false]] {
        let limits = |is_redb| StoreLimits { is_redb, ..StoreLimits::default() };
        let disk = Disk::default();
        let store = Store::open(disk.file(), IDENTITY, limits(before)).unwrap();
        fill(&store);
        let hash = store.state_hash().unwrap();
        drop(store);
        let store = Store::open(disk.file(), IDENTITY, limits(after)).unwrap();
        assert_eq!(store.state_hash().unwrap(), hash);
        let is_of_redb = disk.begins_with(b"redb");
        assert_eq!(is_of_redb, before);
        assert_eq!(!store.has_parts(), before);
        // An import uses the backend that the limits select.
        let (_, chunks) = exported(&store).unwrap();
        let copy = Disk::default();
        drop(Store::import(copy.file(), IDENTITY, limits(after), chunks).unwrap());
        assert_eq!(copy.begins_with(b"redb"), after);
    }
}
