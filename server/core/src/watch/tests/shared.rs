//! Tests that watchers of the same key share one copy of an event.

use crate::command::{KeyRange, KeyValue};
use crate::mvcc::{Event, EventKind};
use crate::watch::{Hub, SharedEvent, WatchBody, WatchRequest};

#[test]
fn an_event_for_several_watchers_is_shared_and_numbered() {
    let mut hub = Hub::new(1);
    let stream = hub.open(Box::new(|| ()));
    for (key, prev_kv) in [("a", false), ("a", false), ("a", true), ("b", false)] {
        let request = WatchRequest {
            range: KeyRange::single(key),
            start_revision: 0,
            watch_id: 0,
            progress_notify: false,
            no_put: false,
            no_delete: false,
            prev_kv,
            fragment: false,
        };
        hub.create(stream, request);
    }
    let put = |key: &'static str| {
        let kv = KeyValue { key: key.into(), ..KeyValue::default() };
        Event { kind: EventKind::Put, prev_kv: Some(kv.clone()), kv }
    };
    hub.notify(2, vec![put("a"), put("b")]);
    let told = std::iter::from_fn(|| hub.next(stream)).flat_map(|response| match response.body {
        WatchBody::Events { events, .. } => events,
        _ => Vec::new(),
    });
    let [one, other, with_previous, alone]: [SharedEvent; 4] =
        told.collect::<Vec<_>>().try_into().unwrap();
    assert!(std::ptr::eq(one.kv(), other.kv()) && std::ptr::eq(one.kv(), with_previous.kv()));
    assert!(one.number().is_some() && with_previous.number().is_some());
    assert_eq!(one.number(), other.number());
    assert_ne!(one.number(), with_previous.number());
    assert_eq!((one.to_event().prev_kv, with_previous.to_event()), (None, put("a")));
    assert_eq!(alone.number(), None);
}
