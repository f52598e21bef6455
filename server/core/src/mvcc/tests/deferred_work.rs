//! Tests work that the writer defers or skips to keep writes fast: compaction steps and reads of previous values.

use std::ops::Bound;

use super::disk::Disk;
use super::{IDENTITY, UNCACHED, all, apply_one, backends, entry, events_in, exported, put};
use crate::apply::apply_batch;
use crate::command::{Body, CompactRequest, DeleteRangeRequest, KeyRange, PutRequest};
use crate::limits::StoreLimits;
use crate::mvcc::{ScanCursor, Store};

/// Returns a store with sixty keys, each put three times, of which twenty are then deleted.
fn filled(disk: &Disk, limits: StoreLimits) -> Store {
    let store = Store::open(disk.file(), IDENTITY, limits).unwrap();
    for n in 0..200 {
        let key = format!("key-{:02}", n * 7 % 60);
        let body = match n {
            ..180 => Body::Put(put(&key, &n.to_string())),
            _ => Body::DeleteRange(DeleteRangeRequest {
                range: KeyRange::single(key),
                prev_kv: false,
            }),
        };
        apply_one(&store, body).unwrap();
    }
    store
}

fn compact(store: &Store, revision: i64) {
    apply_one(store, Body::Compact(CompactRequest { revision, physical: false })).unwrap();
}

/// Returns the store of `filled` after two compactions.
fn compacted(disk: &Disk, limits: StoreLimits) -> Store {
    let store = filled(disk, limits);
    compact(&store, 100);
    compact(&store, 190);
    store
}

/// Returns all observable output about the store's records: hashes, backup and watch history.
fn observe(store: &Store) -> impl PartialEq + std::fmt::Debug + use<> {
    let backup = store.whole().unwrap().changes(&mut ScanCursor::default(), usize::MAX).unwrap();
    let history = events_in(store, &all(), 190, 100).unwrap().unwrap();
    (store.state_hash().unwrap(), store.hash_kv(195).unwrap(), backup, history)
}

#[test]
fn compaction_progress_is_not_observable() {
    for limits in backends() {
        let at_once = StoreLimits { compaction_step_records: 1000, ..limits };
        let expected = observe(&compacted(&Disk::default(), at_once));
        let disk = Disk::default();
        let (store, mut steps) = (compacted(&disk, limits), 0);
        while store.is_removing() {
            steps += usize::from(store.memory().unwrap().pruning.is_some());
            assert_eq!(observe(&store), expected);
            store.flush().unwrap();
            let restarted = Store::open(disk.copy().file(), IDENTITY, limits).unwrap();
            assert_eq!(observe(&restarted), expected);
            let (_, chunks) = exported(&store).unwrap();
            let copy = Store::import(Disk::default().file(), IDENTITY, limits, chunks).unwrap();
            assert_eq!(observe(&copy), expected);
        }
        assert!(steps > 10, "{steps} steps");
    }
}

#[test]
fn a_compaction_leaves_the_hash_at_its_own_revision_as_it_was() {
    let hashed = |store: &Store, revision| store.hash_kv(revision).unwrap().unwrap();
    for limits in backends() {
        let disk = Disk::default();
        let store = filled(&disk, limits);
        // The second round starts a compaction while another is in progress. Revision 190 is a deletion.
        for (revisions, last) in [(&[100][..], 100), (&[170, 190], 190), (&[201], 201)] {
            let before = hashed(&store, last);
            for revision in revisions {
                compact(&store, *revision);
            }
            while store.is_removing() {
                assert_eq!(hashed(&store, last), before);
                store.flush().unwrap();
            }
            assert_eq!(hashed(&store, last), before);
        }
        let restarted = Store::open(disk.copy().file(), IDENTITY, limits).unwrap();
        assert_eq!(hashed(&restarted, 201), hashed(&store, 0));
        assert_eq!(hashed(&restarted, 201).compact_revision, 201);
    }
}

#[test]
fn removal_keeps_up_with_writes_however_often_they_are_compacted() {
    for period in [1, 5, 20] {
        let limits = StoreLimits { compaction_step_records: 10, ..StoreLimits::USUAL };
        let store = Store::open(Disk::default().file(), IDENTITY, limits).unwrap();
        for round in 0..300 {
            let next = store.applied().index + 1;
            let one = |at: u64| entry(at, Body::Put(put(&format!("key-{}", at % 400), "")));
            apply_batch(&store, &(next..next + 40).map(one).collect::<Vec<_>>()).unwrap();
            if round % period == 0 {
                let request = CompactRequest { revision: store.revision(), physical: false };
                apply_one(&store, Body::Compact(request)).unwrap();
            }
            store.store_some().unwrap();
        }
        let (records, mut left) = (store.memory().unwrap().records.clone(), 0);
        let scanned = records.scan((Bound::Unbounded, Bound::Unbounded), &mut |_, _| {
            left += 1;
            Ok(true)
        });
        scanned.unwrap();
        // Steps of the configured size alone would remove at most 3,000 records.
        assert!(left < 5000, "{left} of 12,000 records are left with a period of {period}");
    }
}

#[test]
fn a_put_reads_the_previous_value_from_disk_only_if_needed() {
    let store = Store::open(Disk::default().file(), IDENTITY, UNCACHED).unwrap();
    let event = |request: PutRequest| {
        let entry = entry(store.applied().index + 1, Body::Put(request));
        apply_batch(&store, &[entry]).unwrap().events.remove(0).1.remove(0)
    };
    assert!(!event(put("key", "1")).lacks_previous(), "a new key has no previous value");
    assert_eq!(event(put("key", "2")).prev_kv.unwrap().value, "1");
    store.want_previous(false);
    let unread = event(put("key", "3"));
    assert!(unread.lacks_previous());
    assert_eq!((unread.kv.version, unread.kv.create_revision), (3, 2));
    assert_eq!(event(PutRequest { ignore_value: true, ..put("key", "") }).kv.value, "3");
    assert!(!event(PutRequest { prev_kv: true, ..put("key", "4") }).lacks_previous());
}
