//! Tests that the invariant checks detect invalid hub states.

use std::sync::Arc;

use crate::command::KeyRange;
use crate::watch::{Hub, StreamId, WatchRequest};

/// Returns a hub at revision 5 with one stream, which has a synced watcher (id 0) and an unsynced one (id 1).
pub(super) fn hub() -> (Hub, StreamId) {
    let mut hub = Hub::new(5);
    let stream = hub.open(Box::new(|| ()));
    for start_revision in [0, 2] {
        let request = WatchRequest {
            range: KeyRange::single("a"),
            start_revision,
            watch_id: 0,
            progress_notify: false,
            no_put: false,
            no_delete: false,
            prev_kv: false,
            fragment: false,
        };
        hub.create(stream, request);
    }
    hub.check_invariants();
    hub.scan_invariants();
    (hub, stream)
}

fn broken(change: impl FnOnce(&mut Hub, StreamId)) {
    let (mut hub, stream) = hub();
    change(&mut hub, stream);
    hub.check_invariants();
    hub.scan_invariants();
}

#[test]
#[should_panic(expected = "is closed but has a pending progress request")]
fn a_closed_stream_that_waits_is_noticed() {
    broken(|hub, _| {
        hub.progress_wanted.insert(StreamId(9));
    });
}

#[test]
#[should_panic(expected = "1 streams are open, but only 0 were ever opened")]
fn a_stream_never_opened_is_noticed() {
    broken(|hub, _| hub.streams_opened = 0);
}

#[test]
#[should_panic(expected = "must be either synced or unsynced")]
fn a_watcher_in_no_list_is_noticed() {
    broken(|hub, _| hub.unsynced.clear());
}

#[test]
#[should_panic(expected = "synced watcher index differs from the streams")]
fn a_synced_watcher_missing_from_the_index_is_noticed() {
    broken(|hub, stream| hub.synced.remove((stream, 0), &KeyRange::single("a")));
}

#[test]
#[should_panic(expected = "unsynced watcher set differs from the streams")]
fn an_unsynced_watcher_of_no_stream_is_noticed() {
    broken(|hub, _| {
        hub.unsynced.insert((StreamId(9), 0));
    });
}

#[test]
#[should_panic(expected = "needs revision 6, beyond the hub's 5")]
fn an_unsynced_watcher_that_missed_nothing_is_noticed() {
    broken(|hub, stream| {
        let watchers = &mut hub.streams.get_mut(&stream).unwrap().watchers;
        watchers.get_mut(&1).unwrap().next = 6;
    });
}

#[test]
#[should_panic(expected = "hub byte counter differs from the sum of its outboxes")]
fn a_wrong_hub_byte_counter_is_noticed() {
    broken(|hub, _| hub.waiting_bytes = Arc::new(1.into()));
}

#[test]
#[should_panic(expected = "has a pending progress request that could be served")]
fn an_unserved_progress_request_is_noticed() {
    broken(|hub, stream| {
        hub.cancel(stream, 1);
        hub.progress_wanted.insert(stream);
    });
}
