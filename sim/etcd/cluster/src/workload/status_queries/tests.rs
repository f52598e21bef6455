//! Tests that each response check accepts valid responses and rejects invalid ones.

use super::*;
use crate::target::test_plan;

const M1: Member = Member::new(1);
const M2: Member = Member::new(2);

fn rules() -> Rules {
    Rules::new(&(&test_plan("members = 3")).into())
}

fn header(member_id: u64, revision: i64) -> pb::ResponseHeader {
    pb::ResponseHeader { cluster_id: 1, member_id, revision, raft_term: 1 }
}

fn listed(number: u64, name: &str) -> pb::Member {
    pb::Member {
        id: 10 + number,
        name: name.to_owned(),
        peer_urls: vec![format!("http://10.0.0.{number}:2380")],
        client_urls: Vec::new(),
        is_learner: false,
    }
}

fn list(members: Vec<pb::Member>) -> QueryResponse {
    QueryResponse::Members(pb::MemberListResponse { header: Some(header(11, 5)), members })
}

fn status(revision: i64, applied: u64, leader: u64) -> QueryResponse {
    QueryResponse::Status(pb::StatusResponse {
        header: Some(header(11, revision)),
        raft_applied_index: applied,
        raft_index: 20,
        raft_term: 1,
        db_size: 4096,
        version: "3.7.0".to_owned(),
        leader,
        ..pb::StatusResponse::default()
    })
}

fn hash(member_id: u64, hash_revision: i64, hash: u32) -> QueryResponse {
    let header = Some(header(member_id, 9));
    let response = pb::HashKvResponse { header, hash, compact_revision: 3, hash_revision };
    QueryResponse::Hash { requested: 0, response }
}

fn rule(rules: &mut Rules, member: Member, response: &QueryResponse) -> Option<&'static str> {
    rules.check(member, response, 50).err().map(|(rule, _)| rule)
}

#[test]
fn members_are_listed_as_they_are() {
    let good = || vec![listed(2, "m2"), listed(1, "m1"), listed(3, "")];
    assert_eq!(rule(&mut rules(), M1, &list(good())), None, "a name may not be known yet");
    let mut wrong = [good(), good(), good(), good()];
    wrong[0].pop();
    wrong[1][0].name = "m1".to_owned();
    wrong[2][2].is_learner = true;
    wrong[3].push(listed(3, "m3"));
    for wrong in wrong {
        assert_eq!(rule(&mut rules(), M1, &list(wrong)), Some(checks::MEMBER_LIST));
    }
    let mut other = rules();
    assert_eq!(rule(&mut other, M2, &hash(11, 9, 1)), None);
    let violated = rule(&mut other, M1, &list(good()));
    assert_eq!(violated, Some(checks::STABLE_IDS), "m2 has already reported the id of m1");
}

#[test]
fn status_fields_must_be_consistent() {
    let unknown = rule(&mut rules(), M1, &status(50, 20, 99));
    assert_eq!(unknown, None, "the member ids are not known yet");
    let mut rules = rules();
    let members = vec![listed(1, ""), listed(2, ""), listed(3, "")];
    assert_eq!(rule(&mut rules, M1, &list(members)), None);
    for good in [status(50, 20, 12), status(1, 0, 0)] {
        assert_eq!(rule(&mut rules, M1, &good), None);
    }
    for wrong in [status(51, 20, 12), status(50, 21, 12), status(50, 20, 99), status(50, 20, 11)] {
        assert_eq!(rule(&mut rules, M1, &wrong), Some(checks::STATUS));
    }
}

#[test]
fn versions_must_agree_and_invalid_downgrades_fail() {
    let of = |version: &str| {
        let QueryResponse::Status(status) = status(9, 9, 0) else { unreachable!("it is a status") };
        QueryResponse::Status(pb::StatusResponse { version: version.to_owned(), ..status })
    };
    let mut rules = rules();
    assert_eq!(rule(&mut rules, M1, &of("3.7.0")), None);
    assert_eq!(rule(&mut rules, M1, &of("3.6.0")), Some(checks::STATUS));
    assert_eq!(rule(&mut self::rules(), M1, &of("")), Some(checks::STATUS));
    assert_eq!(
        rule(&mut rules, M1, &QueryResponse::DowngradeAllowed),
        Some(checks::DOWNGRADE_TARGET)
    );
    let hash = |revision| {
        QueryResponse::State(pb::HashResponse { header: Some(header(11, revision)), hash: 1 })
    };
    assert_eq!(rule(&mut rules, M1, &hash(50)), None);
    assert_eq!(rule(&mut rules, M1, &hash(51)), Some(checks::HASH));
}

#[test]
fn a_member_without_a_leader_is_unhealthy() {
    let health = |serves, before, after, took_ns| {
        let health = Health { serves, leaders: [before, after], took_ns };
        rule(&mut rules(), M1, &QueryResponse::Health(health))
    };
    assert_eq!(health(true, (4, 0), (4, 0), 1_000), Some(checks::HEALTH_NEEDS_LEADER));
    assert_eq!(health(false, (4, 0), (4, 0), 1_000), None);
    assert_eq!(health(true, (4, 12), (4, 0), 1_000), None);
    assert_eq!(health(true, (4, 0), (5, 0), 1_000), None);
    let slow = health(true, (4, 0), (4, 0), SECOND);
    assert_eq!(slow, None, "there may have been a leader between the calls");
}

#[test]
fn hashes_of_one_version_agree_and_ids_stay() {
    let mut rules = rules();
    assert_eq!(rule(&mut rules, M1, &hash(11, 9, 1)), None);
    assert_eq!(rule(&mut rules, M2, &hash(12, 9, 1)), None);
    assert_eq!(rule(&mut rules, M2, &hash(12, 8, 2)), None);
    assert_eq!(rule(&mut rules, M2, &hash(12, 9, 2)), Some(checks::HASH_KV));
    assert_eq!(rule(&mut rules, M2, &hash(13, 9, 1)), Some(checks::STABLE_IDS));
    assert_eq!(rule(&mut rules, M1, &hash(12, 9, 1)), Some(checks::STABLE_IDS));
}
