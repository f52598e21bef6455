//! Tests in-place defragmentation of the segment file under concurrent writes.

use std::sync::Arc;

use super::disk::Disk;
use super::{IDENTITY, all, apply_one, put};
use crate::command::{Body, CompactRequest, RangeRequest};
use crate::limits::StoreLimits;
use crate::mvcc::{DefragState, Store};

const LIMITS: StoreLimits = StoreLimits { segment_bytes: 64 << 10, ..StoreLimits::USUAL };

fn compact(store: &Store) {
    let request = CompactRequest { revision: store.revision(), physical: false };
    apply_one(store, Body::Compact(request)).unwrap();
}

/// Fills the store so that compaction leaves garbage in every segment, but too little to trigger garbage collection.
fn fill(store: &Store, records: usize) {
    for n in 0..records {
        let key = if n % 10 == 0 { "often".to_owned() } else { format!("key-{n}") };
        apply_one(store, Body::Put(put(&key, &"v".repeat(4000)))).unwrap();
    }
    store.flush().unwrap();
}

#[test]
fn defragmentation_waits_for_a_long_lived_reader() {
    // With 100 records, all segments are rewritten before the first flush.
    for records in [100, 400] {
        let store = Arc::new(Store::open(Disk::default().file(), IDENTITY, LIMITS).unwrap());
        fill(&store, records);
        let (before, reader) = (store.size(), Arc::clone(&store).moment().unwrap());
        compact(&store);
        let steps = |from: DefragState| (0..100).fold(from, |at, _| store.shrink(at).unwrap());
        let waiting = steps(store.shrinking());
        assert!(waiting.waits(), "{waiting:?}");
        assert!(store.size() < before + 12 * LIMITS.segment_bytes as u64, "{}", store.size());
        drop(reader);
        let done = steps(waiting);
        assert!(matches!(done, DefragState::Done { had_room: true }), "{done:?}");
        assert!(store.size() < before, "{} bytes, initially {before}", store.size());
    }
}

#[test]
fn defragmentation_terminates_under_load_and_reclaims_sparse_garbage() {
    let disk = Disk::default();
    let store = Store::open(disk.file(), IDENTITY, LIMITS).unwrap();
    fill(&store, 400);
    let before = store.size();
    compact(&store);
    let mut shrinking = store.shrinking();
    for _ in 0..100 {
        shrinking = store.shrink(shrinking).unwrap();
        if let DefragState::Done { .. } = shrinking {
            break;
        }
        apply_one(&store, Body::Put(put("load", ""))).unwrap();
        compact(&store);
    }
    assert!(matches!(shrinking, DefragState::Done { had_room: true }), "{shrinking:?}");
    assert!(store.size() < before - 20 * 4000, "{} bytes, initially {before}", store.size());
    assert!(disk.used_bytes() as u64 <= store.size(), "released blocks must read as zeros");
    store.flush().unwrap();
    let left = Store::open(disk.after_power_loss(|| true).file(), IDENTITY, LIMITS).unwrap();
    let read = RangeRequest { range: all(), ..RangeRequest::default() };
    assert_eq!(left.range(&read).unwrap(), store.range(&read).unwrap());
}

#[test]
fn switching_backends_requires_a_rewrite() {
    for [was_redb, is_redb] in [[false, false], [false, true], [true, false], [true, true]] {
        let disk = Disk::default();
        let open = |is_redb| Store::open(disk.file(), IDENTITY, StoreLimits { is_redb, ..LIMITS });
        drop(open(was_redb).unwrap());
        assert_eq!(open(is_redb).unwrap().shrinks_in_place(), !was_redb && !is_redb);
    }
}
