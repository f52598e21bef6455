//! Tests that the follower's invariant check detects corrupted state.

use super::*;
use crate::history::{Header, PutRequest, PutResponse, Request, Response};

/// Returns a follower that has read four sequential puts and still holds the most recent.
fn follower() -> Follower {
    let mut follower = Follower::new(Origin::default(), FollowOptions::default());
    for id in 1..=4 {
        let request = Request::Put(PutRequest { key: "a".into(), ..PutRequest::default() });
        let header = Some(Header { revision: id as i64 + 1, ..Header::default() });
        let answer = Response::Put(PutResponse { header, prev_kv: None });
        let record = Record::called(id, 1, 1, 10 * id, request).ok(10 * id + 5, answer);
        follower.push(record).expect("the record is valid");
    }
    follower.called_before(100).expect("the watermark is valid");
    follower.settle().expect("the history is valid");
    assert!(follower.broken().is_none() && follower.progress().kept < 4);
    follower.check_invariants();
    follower
}

#[test]
#[should_panic(expected = "record 9 is held but was never read")]
fn detects_unread_record() {
    let mut follower = follower();
    follower.held[0].record.id = 9;
    follower.check_invariants();
}

#[test]
#[should_panic(expected = "at revision 2 is still held")]
fn detects_held_record_of_checked_revision() {
    let mut follower = follower();
    follower.held[0].role = Role::Mutator(2);
    follower.check_invariants();
}
