//! Tests that a watcher receives `prev_kv` even if the write path did not load it from disk.

use crate::apply::apply_batch;
use crate::command::{Body, KeyRange};
use crate::mvcc::Store;
use crate::mvcc::tests::disk::Disk;
use crate::mvcc::tests::{IDENTITY, UNCACHED, entry, put};
use crate::watch::{Hub, WatchBody, WatchRequest};

#[test]
fn a_watcher_created_during_or_after_a_put_gets_prev_kv() {
    let store = Store::open(Disk::default().file(), IDENTITY, UNCACHED).unwrap();
    store.want_previous(false);
    let mut hub = Hub::new(store.revision());
    let stream = hub.open(Box::new(|| ()));
    let request = |start_revision| WatchRequest {
        range: KeyRange::single("a"),
        start_revision,
        watch_id: 0,
        progress_notify: false,
        no_put: false,
        no_delete: false,
        prev_kv: true,
        fragment: false,
    };
    let entries = [entry(1, Body::Put(put("a", "old"))), entry(2, Body::Put(put("a", "new")))];
    let (revision, events) = apply_batch(&store, &entries[..1]).unwrap().events.remove(0);
    hub.notify(revision, events);
    let (revision, events) = apply_batch(&store, &entries).unwrap().events.remove(0);
    assert!(events[0].lacks_previous() && !hub.wants_previous());
    hub.create(stream, request(0));
    hub.notify(revision, events);
    hub.create(stream, request(revision));
    let mut missing = hub.turn(store.compact_revision(), 0..0);
    hub.found(missing.read(&store).unwrap());

    let told = std::iter::from_fn(|| hub.next(stream)).filter_map(|response| match response.body {
        WatchBody::Events { events, .. } => Some(events[0].to_event().prev_kv.unwrap().value),
        _ => None,
    });
    assert_eq!(told.collect::<Vec<_>>(), ["old", "old"]);
    assert!(hub.wants_previous());
    hub.close(stream);
    assert!(!hub.wants_previous());
}
