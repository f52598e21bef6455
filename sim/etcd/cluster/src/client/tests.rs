//! Tests of the protobuf conversions and of per-watcher response tracking.

use bytes::Bytes;
use mettle_api::{etcdserverpb as pb, mvccpb};
use mettle_checker::history::{
    Blob, Compare, CompareResult, Event, EventType, Header, KeyValue, Operand, PutRequest,
    RangeRequest, RequestOp, SortOrder, SortTarget, TxnRequest, WatchCreateRequest, WatchFilter,
    WatchResponse,
};

use super::watch_progress::{StreamWatchers, WatchOver, WatcherProgress};
use super::*;
use crate::client::recorder::Values;
use crate::generator::build;

fn header(revision: i64) -> pb::ResponseHeader {
    pb::ResponseHeader { cluster_id: 7, member_id: 8, revision, raft_term: 3 }
}

fn kv(key: &[u8]) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: Bytes::copy_from_slice(key),
        value: Bytes::from_static(b"v"),
        create_revision: 2,
        mod_revision: 5,
        version: 3,
        lease: 0,
    }
}

#[test]
fn a_response_is_recorded_with_every_field() {
    let answer =
        pb::RangeResponse { header: Some(header(9)), kvs: vec![kv(b"a")], more: true, count: 4 };
    let range = from_wire::range(answer, &Values::default());
    let expected = Header { cluster_id: 7, member_id: 8, revision: 9, raft_term: 3 };
    assert_eq!((range.header, range.more, range.count), (Some(expected), true, 4));
    let pair = &range.kvs[0];
    assert_eq!((&pair.key[..], &pair.value[..]), (&b"a"[..], &b"v"[..]));
    assert_eq!((pair.create_revision, pair.mod_revision, pair.version), (2, 5, 3));
}

#[test]
fn a_txn_response_with_an_empty_operation_is_rejected() {
    let put = pb::response_op::Response::ResponsePut(pb::PutResponse::default());
    let convert = |response| {
        let responses = vec![pb::ResponseOp { response }];
        let txn = pb::TxnResponse { header: Some(header(2)), succeeded: true, responses };
        from_wire::txn(txn, &Values::default())
    };
    assert!(convert(Some(put)).is_some_and(|txn| txn.responses.len() == 1));
    assert_eq!(convert(None), None);
}

#[test]
fn a_request_is_sent_with_every_field() {
    let read = RangeRequest {
        key: Blob::from("a"),
        range_end: Blob::from("b"),
        limit: 3,
        sort_order: SortOrder::Descend,
        sort_target: SortTarget::Mod,
        max_mod_revision: 6,
        ..RangeRequest::default()
    };
    let sent = to_wire::range(&read);
    assert_eq!((&sent.key[..], &sent.range_end[..], sent.limit), (&b"a"[..], &b"b"[..], 3));
    assert_eq!(sent.sort_order(), pb::range_request::SortOrder::Descend);
    assert_eq!(sent.sort_target(), pb::range_request::SortTarget::Mod);
    assert_eq!((sent.max_mod_revision, sent.min_mod_revision), (6, 0));
    let equal = build::equals("a".into(), Operand::ModRevision(4));
    let inner = TxnRequest {
        compare: vec![Compare { result: CompareResult::Less, ..equal }],
        success: vec![RequestOp::Put(PutRequest { lease: 9, ..PutRequest::default() })],
        failure: vec![RequestOp::Range(read)],
    };
    let sent = to_wire::txn(&build::txn(vec![RequestOp::Txn(inner)]));
    let Some(pb::request_op::Request::RequestTxn(inner)) = &sent.success[0].request else {
        panic!("expected a nested transaction: {sent:?}")
    };
    assert_eq!(inner.compare[0].result(), pb::compare::CompareResult::Less);
    let operand = Some(pb::compare::TargetUnion::ModRevision(4));
    assert_eq!(inner.compare[0].target_union, operand);
    assert_eq!((inner.success.len(), inner.failure.len()), (1, 1));
}

#[test]
fn a_watch_request_is_sent_with_its_filters() {
    let request = WatchCreateRequest {
        start_revision: 4,
        filters: vec![WatchFilter::NoDelete],
        prev_kv: true,
        ..WatchCreateRequest::default()
    };
    let sent = to_wire::watch_create(&request).request_union;
    let Some(pb::watch_request::RequestUnion::CreateRequest(sent)) = sent else {
        panic!("expected a watch create request: {sent:?}")
    };
    let filters = [i32::from(pb::watch_create_request::FilterType::Nodelete)];
    assert_eq!((sent.start_revision, sent.prev_kv), (4, true));
    assert_eq!(sent.filters, filters);
}

#[test]
fn a_failed_call_has_an_error_and_no_response() {
    let status = Status::unavailable("no leader");
    let called =
        Called { outcome: Outcome::Unknown, ending: CallResult::Refused(error_answer(&status)) };
    assert_eq!(called.error().as_deref(), Some("Unavailable: no leader"));
    assert!(called.response().is_none());
}

fn response(created: bool, revision: i64, events: &[i64]) -> WatchResponse {
    let event = |mod_revision: &i64| Event {
        kind: EventType::Put,
        kv: KeyValue { mod_revision: *mod_revision, ..KeyValue::default() },
        prev_kv: None,
        is_create: None,
    };
    WatchResponse {
        header: Header { revision, ..Header::default() },
        created,
        events: events.iter().map(event).collect(),
        ..WatchResponse::default()
    }
}

#[test]
fn events_and_progress_notifications_advance_a_watcher() {
    let mut heard = WatcherProgress::default();
    heard.on_response(&response(true, 9, &[]));
    assert!(heard.created);
    assert_eq!(heard.revision, 0, "a create response delivers no revision");
    heard.on_response(&response(false, 9, &[7, 8]));
    assert_eq!(heard.events, 2);
    assert_eq!(heard.revision, 8, "the revision must come from the last event, not the header");
    heard.on_response(&response(false, 12, &[]));
    assert_eq!(heard.events, 2);
    assert_eq!(heard.revision, 12, "a progress notification must advance the revision");
}

#[test]
fn a_cancel_response_does_not_advance_the_revision() {
    let mut heard = WatcherProgress { revision: 5, ..WatcherProgress::default() };
    heard.on_response(&WatchResponse { compact_revision: 11, ..canceled(0, 20) });
    assert_eq!((heard.over, heard.revision), (WatchOver::Canceled(11), 5));
}

fn created(watch_id: i64) -> WatchResponse {
    WatchResponse { watch_id, ..response(true, 3, &[]) }
}

fn canceled(watch_id: i64, revision: i64) -> WatchResponse {
    WatchResponse { watch_id, canceled: true, ..response(false, revision, &[]) }
}

#[test]
fn responses_are_routed_by_watch_id() {
    let mut watching = StreamWatchers::default();
    (0..3).for_each(|_| watching.asked());
    watching.on_response(&created(7));
    watching.on_response(&created(0));
    watching.on_response(&WatchResponse { watch_id: 0, ..response(false, 5, &[4, 5]) });
    let revisions = |watching: &StreamWatchers| {
        watching.heard.iter().map(|heard| heard.revision).collect::<Vec<_>>()
    };
    assert_eq!(revisions(&watching), [0, 5, 0], "watch id 0 belongs to the second watcher");
    watching.on_response(&WatchResponse { watch_id: -1, ..response(false, 9, &[]) });
    assert_eq!(revisions(&watching), [9, 9, 0], "the third watcher is not created yet");
    assert_eq!(watching.cancels(0), Some(7));
    assert_eq!(watching.cancels(0), None, "a watcher is cancelled only once");
    assert_eq!(watching.cancels(2), None, "a watcher without an id cannot be cancelled");
    watching.on_response(&canceled(7, 9));
    let overs: Vec<WatchOver> = watching.heard.iter().map(|heard| heard.over).collect();
    assert_eq!(overs, [WatchOver::Left, WatchOver::Broken, WatchOver::Broken]);
}

#[test]
fn a_cancel_is_answered_before_later_requests() {
    let both_canceled = || {
        let mut watching = StreamWatchers::default();
        for id in [0, 1] {
            watching.asked();
            watching.on_response(&created(id));
        }
        watching.asked();
        for place in [0, 1] {
            assert!(watching.cancels(place).is_some());
            watching.cancel_sent(place);
        }
        watching.on_response(&created(2));
        assert_eq!(
            watching.passed_over(),
            None,
            "the third watcher was requested before the cancels"
        );
        watching
    };
    let mut watching = both_canceled();
    watching.on_response(&canceled(1, 3));
    assert_eq!((watching.passed_over(), watching.passed_over()), (Some(0), None));
    let mut watching = both_canceled();
    watching.on_response(&canceled(0, 3));
    watching.asked();
    assert_eq!(watching.passed_over(), None);
    watching.on_response(&created(3));
    assert_eq!(watching.passed_over(), Some(1));
}

#[test]
fn a_fragment_leaves_its_last_revision_incomplete() {
    let mut heard = WatcherProgress::default();
    heard.on_response(&WatchResponse { fragment: true, ..response(false, 9, &[7, 8]) });
    assert_eq!(heard.revision, 7);
    heard.on_response(&response(false, 9, &[8]));
    assert_eq!(heard.revision, 8);
}
