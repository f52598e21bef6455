//! A file of segments shrinks in place, while more is applied.

use std::sync::Arc;

use super::disk::Disk;
use super::{IDENTITY, all, apply_one, put};
use crate::command::{Body, CompactRequest, RangeRequest};
use crate::limits::StoreLimits;
use crate::mvcc::{Shrinking, Store};

const LIMITS: StoreLimits = StoreLimits { segment_bytes: 64 << 10, ..StoreLimits::USUAL };

fn compact(store: &Store) {
    let request = CompactRequest { revision: store.revision(), physical: false };
    apply_one(store, Body::Compact(request)).unwrap();
}

/// Too few of these records go for the file to be untidy, and some go in every segment.
fn fill(store: &Store, records: usize) {
    for n in 0..records {
        let key = if n % 10 == 0 { "often".to_owned() } else { format!("key-{n}") };
        apply_one(store, Body::Put(put(&key, &"v".repeat(4000)))).unwrap();
    }
    store.flush().unwrap();
}

#[test]
fn it_waits_for_a_long_reader() {
    // The smaller state is copied whole before the first flush.
    for records in [100, 400] {
        let store = Arc::new(Store::open(Disk::default().file(), IDENTITY, LIMITS).unwrap());
        fill(&store, records);
        let (before, reader) = (store.size(), Arc::clone(&store).moment().unwrap());
        compact(&store);
        let steps = |from: Shrinking| (0..100).fold(from, |at, _| store.shrink(at).unwrap());
        let waiting = steps(store.shrinking());
        assert!(waiting.waits(), "{waiting:?}");
        assert!(store.size() < before + 12 * LIMITS.segment_bytes as u64, "{}", store.size());
        drop(reader);
        let done = steps(waiting);
        assert!(matches!(done, Shrinking::Done { had_room: true }), "{done:?}");
        assert!(store.size() < before, "{} of {before}", store.size());
    }
}

#[test]
fn it_ends_under_load_and_wins_the_space_of_few_removed_records() {
    let disk = Disk::default();
    let store = Store::open(disk.file(), IDENTITY, LIMITS).unwrap();
    fill(&store, 400);
    let before = store.size();
    compact(&store);
    let mut shrinking = store.shrinking();
    for _ in 0..100 {
        shrinking = store.shrink(shrinking).unwrap();
        if let Shrinking::Done { .. } = shrinking {
            break;
        }
        apply_one(&store, Body::Put(put("load", ""))).unwrap();
        compact(&store);
    }
    assert!(matches!(shrinking, Shrinking::Done { had_room: true }), "{shrinking:?}");
    assert!(store.size() < before - 20 * 4000, "{} of {before}", store.size());
    assert!(disk.used_bytes() as u64 <= store.size(), "what is given back reads as zeros");
    store.flush().unwrap();
    let left = Store::open(disk.after_power_loss(|| true).file(), IDENTITY, LIMITS).unwrap();
    let read = RangeRequest { range: all(), ..RangeRequest::default() };
    assert_eq!(left.range(&read).unwrap(), store.range(&read).unwrap());
}

#[test]
fn a_state_that_is_to_move_to_another_backend_is_written_anew() {
    for [was_redb, is_redb] in [[false, false], [false, true], [true, false], [true, true]] {
        let disk = Disk::default();
        let open = |is_redb| Store::open(disk.file(), IDENTITY, StoreLimits { is_redb, ..LIMITS });
        drop(open(was_redb).unwrap());
        assert_eq!(open(is_redb).unwrap().shrinks_in_place(), !was_redb && !is_redb);
    }
}
