//! Tests of watch response encoding and write scheduling.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{FutureExt as _, stream};
use http_body_util::BodyExt as _;
use mettle_api::etcdserverpb as pb;
use mettle_core::command::KeyValue;
use mettle_core::mvcc::{Event, EventKind};
use mettle_core::watch::{EventIds, SharedEvent};
use prost::Message as _;
use tonic::Status;
use tonic::body::Body;

use super::body::{ChunkedBody, PROVEN_BYTES, PendingResponse, TURNS, WriteState};
use super::event_cache::{Part, Ring};

fn event(kind: EventKind, revision: i64, value_bytes: usize) -> Event {
    let kv = |mod_revision: i64| KeyValue {
        key: Bytes::from_static(b"key"),
        value: Bytes::from(vec![mod_revision as u8; value_bytes]),
        create_revision: 1,
        mod_revision,
        version: 300,
        lease: -7,
    };
    Event { kind, kv: kv(revision), prev_kv: Some(kv(revision - 1)) }
}

fn answer(events: &[SharedEvent], waiting_bytes: usize) -> PendingResponse {
    let header = Some(pb::ResponseHeader { revision: 9, ..Default::default() });
    let head = pb::WatchResponse { header, watch_id: 3, fragment: true, ..Default::default() };
    PendingResponse { head, events: events.to_vec(), waiting_bytes }
}

fn body(answers: Vec<PendingResponse>, writing: &Arc<WriteState>) -> Body {
    let answers = answers.into_iter().map(Ok).chain([Err(Status::unavailable("no leader"))]);
    Body::new(ChunkedBody::new(stream::iter(answers), Arc::clone(writing)))
}

#[tokio::test]
async fn chunks_are_small_and_match_prost_encoding() {
    let (mut sharing, mut events) = (EventIds::default(), Vec::new());
    for (revision, value_bytes) in (2..).zip([0, 1, 127, 4000, 9000].repeat(20)) {
        for (kind, watchers) in [(EventKind::Put, 1), (EventKind::Put, 2), (EventKind::Delete, 2)] {
            let shared = sharing.share(event(kind, revision, value_bytes), watchers);
            events.extend([shared.without_previous(), shared]);
        }
    }
    let answers = || [&events[..0], &events[..1], &events[..], &events[..]].map(|e| answer(e, 0));
    let mut expected = Vec::new();
    for PendingResponse { head, events, .. } in answers() {
        let events = events.iter().map(|event| event.to_event().into()).collect();
        let message = pb::WatchResponse { events, ..head }.encode_to_vec();
        expected.push(0);
        expected.extend((message.len() as u32).to_be_bytes());
        expected.extend(message);
    }
    let (mut body, mut written) = (body(answers().into(), &WriteState::new()), Vec::new());
    let last = loop {
        match body.frame().await.unwrap().unwrap().into_data() {
            Ok(piece) => {
                assert!(piece.len() < 64 << 10, "oversized chunk of {} bytes", piece.len());
                written.extend_from_slice(&piece);
            }
            Err(last) => break last,
        }
    };
    assert_eq!(written, expected);
    let status = Status::from_header_map(last.trailers_ref().unwrap()).unwrap();
    assert_eq!((status.code(), status.message()), (tonic::Code::Unavailable, "no leader"));
    assert!(body.frame().await.is_none());
}

#[test]
fn a_recent_small_event_for_several_watchers_is_encoded_once() {
    let (ring, mut sharing) = (Ring::new(), EventIds::default());
    let shared = |event: &SharedEvent| match ring.part(event) {
        Part::Shared(bytes) => Some(bytes),
        Part::Own(_) => None,
    };
    let mut put = |bytes, watchers| sharing.share(event(EventKind::Put, 2, bytes), watchers);
    let first = put(10, 2);
    for event in [&first, &first.without_previous()] {
        let (one, other) = (shared(event).unwrap(), shared(event).unwrap());
        assert_eq!(one.as_ptr(), other.as_ptr());
    }
    assert!(shared(&put(10, 1)).is_none(), "an event for one watcher is not cached");
    assert!(shared(&put(10_000, 2)).is_none(), "a large event is not cached");
    for _ in 0..1000 {
        assert!(shared(&put(10, 2)).is_some());
    }
    assert!(shared(&first).is_none(), "a newer event has evicted it");
}

#[tokio::test]
async fn a_stream_waits_for_its_turn_only_under_load() {
    let writing = WriteState::new();
    let taken = writing.turns.acquire_many(TURNS as u32).await.unwrap();
    let mut quiet = body(vec![answer(&[], 0)], &writing);
    assert!(quiet.frame().now_or_never().is_some());
    let mut crowded: Vec<Body> =
        (0..=TURNS).map(|_| body(vec![answer(&[], 1 << 20)], &writing)).collect();
    for _ in 0..10 {
        assert!(crowded.iter_mut().all(|body| body.frame().now_or_never().is_none()));
        tokio::task::yield_now().await;
    }
    drop(taken);
    // The streams that queued earlier are no longer polled, and must not block this one.
    assert!(crowded[TURNS].frame().await.unwrap().unwrap().is_data());
}

#[tokio::test]
async fn a_proven_stream_does_not_wait_for_new_ones() {
    let writing = WriteState::new();
    let _taken = writing.turns.acquire_many(TURNS as u32).await.unwrap();
    let long = EventIds::default().share(event(EventKind::Put, 2, PROVEN_BYTES), 1);
    let mut proven = body(vec![answer(&[long], 0), answer(&[], 1 << 20)], &writing);
    let mut pieces = 0;
    for _ in 0..10 {
        let frame = proven.frame().now_or_never().flatten();
        pieces += usize::from(frame.is_some_and(|frame| frame.unwrap().is_data()));
        tokio::task::yield_now().await;
    }
    assert_eq!(pieces, 2);
}
