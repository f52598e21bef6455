//! Tests that concurrent readers see only complete and up-to-date batches, whether they read often or rarely.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use super::disk::Disk;
use super::{IDENTITY, all, apply_one, entry, put, range};
use crate::apply::apply_batch;
use crate::command::{Body, CompactRequest, LeaseGrant, LeaseRevoke, ProposalId, RangeRequest};
use crate::limits::StoreLimits;
use crate::mvcc::Store;

const BATCHES: u64 = 2000;

/// Reads all values, asserting that the response is no older than the revision before the read.
fn read(store: &Store) -> Vec<String> {
    let before = store.revision();
    let request = RangeRequest { range: all(), ..RangeRequest::default() };
    let response = store.range(&request).unwrap().unwrap();
    assert!(
        response.revision >= before,
        "read revision {} after observing {before}",
        response.revision
    );
    response.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.value).into_owned()).collect()
}

#[test]
fn the_first_read_after_an_idle_period_sees_the_last_batch() {
    let store = Store::open(Disk::default().file(), IDENTITY, StoreLimits::default()).unwrap();
    for value in ["1", "2", "3"] {
        apply_one(&store, Body::Put(put("a", value))).unwrap();
    }
    assert_eq!(read(&store), ["3"]);
    apply_one(&store, Body::Put(put("a", "4"))).unwrap();
    assert_eq!(read(&store), ["4"]);
}

#[test]
fn readers_see_whole_batches() {
    // Use a small write buffer, so that backend writes overlap with reads.
    let limits = StoreLimits { unstored_bytes: 1 << 10, ..StoreLimits::default() };
    let store = Store::open(Disk::default().file(), IDENTITY, limits).unwrap();
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for pauses in [0, 1, 100] {
            let (store, is_done) = (&store, &is_done);
            scope.spawn(move || {
                while !is_done.load(Ordering::Relaxed) {
                    let values = read(store);
                    assert!(values.is_empty() || values[0] == values[1], "{values:?}");
                    (0..pauses).for_each(|_| std::thread::yield_now());
                }
            });
        }
        for batch in 0..BATCHES {
            let both = ["a", "b"].map(|key| Body::Put(put(key, &batch.to_string())));
            let next = store.applied().index + 1;
            let entries: Vec<_> = (next..).zip(both).map(|(at, body)| entry(at, body)).collect();
            apply_batch(&store, &entries).unwrap();
        }
        is_done.store(true, Ordering::Relaxed);
    });
}

/// Calls the accessors that run on async runtime threads, which must never block on the writer.
fn nonblocking_reads(store: &Store) -> (u64, Vec<i64>, [bool; 4]) {
    let (member, boot) = (IDENTITY.member_id, 1);
    let is_past = |sequence| store.is_past(ProposalId { member, boot, sequence });
    let every_key = RangeRequest { range: all(), count_only: true, ..RangeRequest::default() };
    store.range_at_once(&every_key);
    store.range_at_once(&RangeRequest { range: range("a", ""), ..every_key });
    let leases = store.leases().into_keys().collect();
    (store.keys(), leases, [is_past(1), is_past(9), store.lease(7).is_some(), store.is_removing()])
}

#[test]
fn statistics_and_leases_are_readable_during_a_batch() {
    let store = Store::open(Disk::default().file(), IDENTITY, StoreLimits::default()).unwrap();
    let grant = |id| Body::LeaseGrant(LeaseGrant { id, ttl: 10 });
    let put = |key, value| Body::Put(put(key, value));
    for body in [put("a", "1"), put("b", "1"), put("b", "2"), grant(7), grant(8), grant(9)] {
        apply_one(&store, body).unwrap();
    }
    apply_one(&store, Body::LeaseRevoke(LeaseRevoke { id: 8 })).unwrap();
    apply_one(&store, Body::Compact(CompactRequest { revision: 4, physical: false })).unwrap();
    let store = &store;
    std::thread::scope(|scope| {
        let (sender, told) = mpsc::channel();
        let told = store.write(true, |_| {
            scope.spawn(move || sender.send(nonblocking_reads(store)));
            Ok(told.recv_timeout(Duration::from_secs(10)))
        });
        let told = told.unwrap().expect("accessors must not block on a running batch");
        assert_eq!(told, (2, vec![7, 9], [true, false, true, true]));
    });
}
