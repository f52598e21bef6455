//! Tests of the hub's metrics.

use crate::command::KeyValue;
use crate::mvcc::{Event, EventKind};

use super::invariants::hub;

#[test]
fn unsynced_watchers_and_pending_events_are_counted() {
    let (mut hub, stream) = hub();
    let count = |hub: &crate::watch::Hub| (hub.slow_watchers(), hub.pending_events());
    assert_eq!(count(&hub), (1, 0));
    let kv = KeyValue { key: "a".into(), ..KeyValue::default() };
    let put = Event { kind: EventKind::Put, kv, prev_kv: None };
    hub.notify(6, vec![put.clone(), put]);
    assert_eq!(count(&hub), (1, 2));
    while hub.next(stream).is_some() {}
    hub.cancel(stream, 1);
    assert_eq!(count(&hub), (0, 0));
}
