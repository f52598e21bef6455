//! Tests watchers whose history is compacted while it is read, or whose stream is full.

use crate::command::{Body, CompactRequest, KeyRange};
use crate::limits::WatchLimits;
use crate::mvcc::Store;
use crate::mvcc::tests::disk::Disk;
use crate::mvcc::tests::{IDENTITY, UNCACHED, apply_one, put};
use crate::watch::{Hub, WatchBody, WatchRequest};

fn request(start_revision: i64) -> WatchRequest {
    WatchRequest {
        range: KeyRange { key: "a".into(), range_end: "b".into() },
        start_revision,
        watch_id: 0,
        progress_notify: true,
        no_put: false,
        no_delete: false,
        prev_kv: false,
        fragment: false,
    }
}

#[test]
fn a_compaction_during_a_scan_cancels_its_watcher() {
    let store = Store::open(Disk::default().file(), IDENTITY, UNCACHED).unwrap();
    for value in ["2", "3", "4"] {
        apply_one(&store, Body::Put(put("a", value))).unwrap();
    }
    let mut hub = Hub::new(store.revision());
    let stream = hub.open(Box::new(|| ()));
    hub.create(stream, request(2));
    let mut missing = hub.turn(store.compact_revision(), 0..0);
    apply_one(&store, Body::Compact(CompactRequest { revision: 4, physical: false })).unwrap();
    hub.found(missing.read(&store).unwrap());
    assert!(hub.turn(store.compact_revision(), 0..0).is_empty());
    let sent: Vec<_> = std::iter::from_fn(|| hub.next(stream)).map(|it| it.body).collect();
    assert_eq!(sent, [WatchBody::Created, WatchBody::Compacted(4)]);
}

#[test]
fn a_full_stream_gets_no_periodic_progress() {
    let mut hub =
        Hub::with_limits(1, WatchLimits { outbox_responses: 2, ..WatchLimits::default() });
    let stream = hub.open(Box::new(|| ()));
    hub.create(stream, request(0));
    for _ in 0..5 {
        hub.progress_round();
    }
    let sent: Vec<_> = std::iter::from_fn(|| hub.next(stream)).map(|it| it.body).collect();
    assert_eq!(sent, [WatchBody::Created, WatchBody::Progress]);
}
