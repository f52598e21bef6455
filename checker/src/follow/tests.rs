//! A record that breaks the invariant of a follower is noticed.

use super::*;
use crate::history::{Header, PutRequest, PutResponse, Request, Response};

/// Four puts were read, one after another, and all but the last are judged.
fn follower() -> Follower {
    let mut follower = Follower::new(Origin::default(), FollowOptions::default());
    for id in 1..=4 {
        let request = Request::Put(PutRequest { key: "a".into(), ..PutRequest::default() });
        let header = Some(Header { revision: id as i64 + 1, ..Header::default() });
        let answer = Response::Put(PutResponse { header, prev_kv: None });
        let record = Record::called(id, 1, 1, 10 * id, request).ok(10 * id + 5, answer);
        follower.push(record).expect("a right record");
    }
    follower.called_before(100).expect("a right moment");
    follower.settle().expect("a right recording");
    assert!(follower.broken().is_none() && follower.progress().kept < 4);
    follower.check_invariants();
    follower
}

#[test]
#[should_panic(expected = "record 9 is held, but was not read")]
fn a_record_from_nowhere_is_noticed() {
    let mut follower = follower();
    follower.held[0].record.id = 9;
    follower.check_invariants();
}

#[test]
#[should_panic(expected = "of revision 2 is held")]
fn a_record_of_a_revision_that_is_certain_is_noticed() {
    let mut follower = follower();
    follower.held[0].role = Role::Mutator(2);
    follower.check_invariants();
}
