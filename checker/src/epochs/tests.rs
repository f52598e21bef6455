//! Tests of the epoch check with snapshot restores, forced new clusters and stale members.

use super::*;
use crate::history::{
    Header, KeyValue, PutRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};

fn keys(letters: &str) -> impl Iterator<Item = Blob> {
    letters.chars().map(|letter| Blob::from(letter.to_string()))
}

/// Builds a history from `(member, key written, keys listed)` steps. Step N runs from 10 N to 10 N + 5 ns.
fn history(steps: &[(u64, &str, &str)]) -> Vec<Record> {
    let record = |(id, &(member, own, listed)): (u64, &(u64, &str, &str))| {
        let put = RequestOp::Put(PutRequest { key: own.into(), ..PutRequest::default() });
        let request = Request::Txn(TxnRequest { success: vec![put], ..TxnRequest::default() });
        let kv = |(mod_revision, key)| KeyValue { key, mod_revision, ..KeyValue::default() };
        let kvs = (2..).zip(keys(listed)).map(kv).collect();
        let responses = vec![ResponseOp::Range(RangeResponse { kvs, ..RangeResponse::default() })];
        let header = Some(Header { cluster_id: 1, ..Header::default() });
        let response = Response::Txn(TxnResponse { header, succeeded: true, responses });
        Record::called(id, id, member, 10 * id, request).ok(10 * id + 5, response)
    };
    (0..).zip(steps).map(record).collect()
}

fn broken(steps: &[(u64, &str, &str)], resets: &[Reset]) -> Option<&'static str> {
    match check(&history(steps), resets).verdict {
        Verdict::Broken(violation) => Some(violation.checker),
        _ => None,
    }
}

fn restore(at_ns: u64, saved: &str) -> Reset {
    Reset { at_ns, start: Start::Snapshot(keys(saved).collect()), member: None, overlaps: false }
}

fn force(at_ns: u64, member: u64, held: &str) -> Reset {
    Reset {
        at_ns,
        start: Start::Keeping(keys(held).collect()),
        member: Some(member),
        overlaps: true,
    }
}

const AB: [(u64, &str, &str); 2] = [(1, "a", "a"), (2, "b", "ab")];

fn after_ab(steps: &[(u64, &str, &str)], resets: &[Reset]) -> Option<&'static str> {
    broken(&[&AB, steps].concat(), resets)
}

#[test]
fn without_a_reset_every_acknowledged_write_stays() {
    assert_eq!(after_ab(&[(1, "c", "abxc")], &[]), None);
    assert_eq!(after_ab(&[(1, "c", "ac")], &[]), Some(DURABLE));
    assert_eq!(after_ab(&[(1, "c", "ab")], &[]), Some(DURABLE));
}

#[test]
fn a_restore_begins_one_epoch_with_exactly_the_snapshot() {
    let once = [restore(18, "a")];
    assert_eq!(after_ab(&[(1, "c", "ac"), (2, "d", "acd")], &once), None);
    assert_eq!(after_ab(&[(1, "c", "c")], &once), Some(DURABLE));
    assert_eq!(after_ab(&[(1, "c", "ac"), (2, "d", "ad")], &once), Some(DURABLE));
    assert_eq!(after_ab(&[(1, "c", "ac")], &[restore(99, "a")]), Some(DURABLE));
}

#[test]
fn a_replaced_epoch_is_not_served() {
    let steps = [(1, "c", "ac"), (3, "d", "abd")];
    assert_eq!(after_ab(&steps, &[restore(18, "a")]), Some(SINGLE));
    assert_eq!(after_ab(&steps, &[Reset { overlaps: true, ..restore(18, "a") }]), None);
}

#[test]
fn a_forced_cluster_keeps_what_the_survivor_had_and_is_forced_once() {
    assert_eq!(after_ab(&[(1, "c", "ac")], &[force(18, 1, "a")]), None);
    assert_eq!(after_ab(&[(1, "c", "ac")], &[force(18, 1, "ab")]), Some(DURABLE));
    let again = [(1, "c", "abc"), (2, "d", "abcd"), (1, "e", "abce")];
    assert_eq!(after_ab(&again, &[force(18, 1, "ab")]), Some(DURABLE));
}

#[test]
fn an_empty_epoch_does_not_take_the_responses_of_an_overlapping_one() {
    let verdict = |last| {
        let mut records =
            history(&[AB[0], AB[1], (1, "", ""), (2, "c", "abc"), (1, "d", "d"), last]);
        let header = Some(Header { cluster_id: 1, ..Header::default() });
        records[2].request = Request::Range(RangeRequest::default());
        records[2].response = Some(Response::Range(RangeResponse { header, ..Default::default() }));
        check(&records, &[Reset { member: None, ..force(18, 1, "") }]).verdict
    };
    assert!(matches!(verdict((2, "e", "abce")), Verdict::Legal));
    assert!(matches!(verdict((2, "e", "abe")), Verdict::Broken(_)));
}

#[test]
fn the_original_epoch_may_first_respond_after_a_reset() {
    let (old, forced, resets) = ((2, "a", "a"), (1, "b", "b"), [force(0, 1, "")]);
    for [first, second] in [[old, forced], [forced, old]] {
        assert_eq!(broken(&[first, second, (2, "c", "ac"), (1, "d", "bd")], &resets), None);
        assert_eq!(broken(&[first, second, (1, "c", "c")], &resets), Some(DURABLE));
        assert_eq!(broken(&[first, second], &[]), Some(DURABLE));
    }
    assert_eq!(broken(&[forced, (1, "c", "bc"), (1, "d", "bd")], &resets), Some(DURABLE));
}
