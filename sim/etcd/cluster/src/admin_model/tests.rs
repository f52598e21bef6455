//! Tests of the model of membership and alarms.

use mettle_api::etcdserverpb::AlarmType;
use mettle_checker::history::{self, PutRequest, PutResponse, RequestOp, Response};
use mettle_excuses::table::NESTED_PUT;
use mettle_observe::model::Impairment;
use mettle_scenarios::checks;

use super::*;

/// Returns started voters with these ids.
fn members(ids: &[u64]) -> Vec<Listed> {
    let member = |id: &u64| Listed {
        id: *id,
        name: "m".into(),
        peer_urls: vec![id.to_string()],
        ..Listed::default()
    };
    ids.iter().map(member).collect()
}

fn list(ids: &[u64]) -> (Request, Option<Reply>) {
    (Request::List, Some(Reply { members: members(ids), ..Reply::default() }))
}

fn done(request: Request) -> (Request, Option<Reply>) {
    (request, Some(Reply::default()))
}

/// Returns calls that follow each other, 10 ns apart. One without a reply has an unknown outcome.
fn calls(all: impl IntoIterator<Item = (Request, Option<Reply>)>) -> Calls {
    let call = |(call_ns, (request, reply)): (u64, (_, Option<_>))| {
        let ending = reply.map_or(Ending::Unknown, |reply| Ending::Done {
            epoch: 0,
            return_ns: call_ns + 1,
            reply,
        });
        Attempt { at: Member::first(), call_ns, request, ending }
    };
    Calls((0..).step_by(10).zip(all).map(call).collect())
}

fn three_members() -> Model {
    Model::of(&mettle_observe::spec::RunSpec::from(&crate::target::test_plan("members = 3")))
}

fn failed(cases: Vec<Case>) -> Vec<&'static str> {
    cases.into_iter().filter(|it| it.failure.is_some()).map(|it| it.check).collect()
}

#[test]
fn a_list_shows_each_acknowledged_change_and_no_other() {
    let broken = |change, after: &[u64]| {
        failed(lists::check(&calls([list(&[1, 2]), change, list(after)]), false))
    };
    assert!(broken(done(Request::Remove(2)), &[1]).is_empty());
    assert_eq!(broken(done(Request::Remove(2)), &[1, 2]), [checks::CHANGE_LISTED]);
    assert_eq!(broken(done(Request::Update(2, "x".into())), &[1, 2]), [checks::CHANGE_LISTED]);
    for after in [&[1][..], &[1, 2]] {
        assert!(broken((Request::Remove(2), None), after).is_empty());
    }
    for after in [&[2][..], &[1, 2, 3]] {
        assert_eq!(broken((Request::Remove(2), None), after), [checks::MEMBER_RESPONSES]);
    }
}

#[test]
fn a_senseless_change_must_be_refused() {
    let broken = |request| failed(changes::check_accepted(&calls([list(&[1, 2]), done(request)])));
    let add = |url: &str| Request::Add { url: url.into(), is_learner: true };
    assert!(broken(Request::Remove(2)).is_empty() && broken(add("3")).is_empty());
    for request in [Request::Remove(3), Request::Promote(2), add("2")] {
        assert_eq!(broken(request), [checks::CHANGE_INVALID]);
    }
}

#[test]
fn a_cluster_with_a_connected_quorum_must_accept_a_member() {
    let (add, four) = (Request::Add { url: "5".into(), is_learner: true }, members(&[1, 2, 3, 4]));
    let is_wrong = |connected| {
        changes::wrong_refusal(&add, "etcdserver: unhealthy cluster", &four, connected).is_some()
    };
    assert_eq!([2, 3].map(is_wrong), [false, true]);
}

#[test]
fn an_alarm_forbids_puts_until_it_may_be_disarmed() {
    let alarm = AlarmMember { member_id: 7, alarm: AlarmType::Nospace.into() };
    let calls = calls([done(Request::Raise(alarm)), (Request::Disarm(alarm), None)]);
    let broken = |call_ns| {
        let put = Record::called(0, 1, 1, call_ns, history::Request::Put(PutRequest::default()));
        let put = put.ok(call_ns + 3, Response::Put(PutResponse::default()));
        failed(alarms::check(&calls, &[put], &three_members()))
    };
    assert_eq!([0, 4, 9].map(broken), [vec![], vec![checks::NOSPACE], vec![]]);
}

#[test]
fn a_listing_shows_that_a_members_alarm_lasted_unless_it_was_disarmed_before() {
    let alarm = AlarmMember { member_id: u64::MAX, alarm: AlarmType::Nospace.into() };
    let listing = (Request::ListAlarms, Some(Reply { alarms: vec![alarm], ..Reply::default() }));
    let broken = |between| {
        let calls = calls([done(Request::Raise(alarm)), done(between), listing.clone()]);
        let put = Record::called(0, 1, 1, 14, history::Request::Put(PutRequest::default()));
        let put = put.ok(17, Response::Put(PutResponse::default()));
        failed(alarms::check(&calls, &[put], &three_members()))
    };
    let other = AlarmMember { member_id: u64::MAX - 1, ..alarm };
    assert_eq!(broken(Request::Disarm(other)), [checks::NOSPACE]);
    assert!(broken(Request::Disarm(alarm)).is_empty());
}

#[test]
fn only_a_nested_put_may_pass_nospace() {
    let is_accepted = |kind: AlarmType, depth, version| {
        let alarm = AlarmMember { member_id: 7, alarm: kind.into() };
        let mut txn = crate::generator::build::txn(vec![RequestOp::Put(PutRequest::default())]);
        for _ in 1..depth {
            txn = crate::generator::build::txn(vec![RequestOp::Txn(txn)]);
        }
        let call = Record::called(0, 1, 1, 5, history::Request::Txn(txn));
        let call = call.ok(6, Response::Txn(history::TxnResponse::default()));
        let model = three_members();
        Versions::report(&model, Member::first(), version, 0);
        let cases = alarms::check(&calls([done(Request::Raise(alarm))]), &[call], &model);
        let is_accepted = failed(cases).is_empty();
        assert_eq!(model.excuses().of(&NESTED_PUT), u64::from(is_accepted));
        is_accepted
    };
    assert!(is_accepted(AlarmType::Nospace, 2, "3.5.30"));
    assert!(!is_accepted(AlarmType::Nospace, 1, "3.5.30"));
    assert!(!is_accepted(AlarmType::Corrupt, 2, "3.5.30"));
    assert!(!is_accepted(AlarmType::Nospace, 2, "3.5.33"));
}

#[test]
fn a_learner_that_has_never_started_must_not_be_promoted() {
    let learner = Member::new(3);
    let url = mettle_world::host::peer_url(learner);
    let promoted = Listed { id: 9, peer_urls: vec![url.clone()], ..Listed::default() };
    let calls = calls([
        (Request::Add { url, is_learner: true }, None),
        (Request::Promote(9), Some(Reply { members: vec![promoted], ..Reply::default() })),
    ]);
    let model = three_members();
    model.impair(learner, Impairment::Stopped, 0);
    assert_eq!(failed(changes::check_promotions(&calls, &model)), [checks::PROMOTION_READY]);
    model.restore(learner, Impairment::Stopped, 5);
    assert!(failed(changes::check_promotions(&calls, &model)).is_empty());
}
