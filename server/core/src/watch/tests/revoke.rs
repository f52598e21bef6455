//! Tests what a client that reads slowly receives after it has lost a permission.

use super::invariants::hub;
use crate::command::{AuthError, KeyValue};
use crate::mvcc::{Event, EventKind};
use crate::watch::{NO_WATCHER, WatchBody, WatchRejected};

#[test]
fn queued_events_are_discarded_and_no_progress_covers_them() {
    let (mut hub, stream) = hub();
    hub.cancel(stream, 1);
    while hub.next(stream).is_some() {}
    let kv = KeyValue { key: "a".into(), ..KeyValue::default() };
    hub.notify(6, vec![Event { kind: EventKind::Put, kv, prev_kv: None }]);
    hub.progress(stream);
    hub.revoke(stream, |_| Ok(()));
    assert_eq!(hub.pending_events(), 1);

    hub.revoke(stream, |_| Err(AuthError::Denied));
    let sent: Vec<_> =
        std::iter::from_fn(|| hub.next(stream)).map(|it| (it.watch_id, it.body)).collect();
    let denied = WatchBody::Rejected(WatchRejected::Auth(AuthError::Denied));
    assert_eq!(sent, [(0, denied), (NO_WATCHER, WatchBody::Progress)]);
    assert_eq!((hub.watchers(), hub.waiting_bytes()), (0, 0));
}
