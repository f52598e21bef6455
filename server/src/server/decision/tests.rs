//! Tests the rows of the startup decision table.

use super::*;
use crate::fixtures::history;

const ROOT: (u64, u64, u64) = (1, 2, 11);

fn member(id: NodeId, is_learner: bool) -> MemberRecord {
    let peer_addr = ([127, 0, 0, 1], 2380).into();
    MemberRecord { id, name: String::new(), peer_urls: Vec::new(), peer_addr, is_learner }
}

/// Returns the local state of member 1 in a cluster of `voters` voters.
fn local(stored: Stored, voters: u64) -> Local {
    let (history, members) =
        (history(&[ROOT], 10), (1..=voters).map(|id| member(id, false)).collect());
    Local {
        stored,
        id: 1,
        enrollment: Enrollment::Initial,
        incarnation: 7,
        history,
        members,
        has_data: true,
        is_forced: false,
    }
}

fn peer(condition: Condition, history: History) -> Response {
    let members = (1..=3).map(|id| member(id, false)).collect();
    (PeerStatus::default(), Some(Report { condition, term: 4, history, members }))
}

fn at(condition: Condition, commit: u64) -> Response {
    peer(condition, history(&[ROOT], commit))
}

fn decided(local: &Local, responses: &[Response], rival: Option<RivalState>) -> Decision {
    decide(
        local,
        Some(&PeerResponses {
            responses: (2..).zip(responses.iter().cloned()).collect(),
            rival,
            ..PeerResponses::default()
        }),
    )
}

#[test]
fn an_intact_member_of_several_asks_no_peer() {
    assert_eq!(decide(&local(Stored::Intact, 3), None), Decision::Start);
    assert_eq!(decide(&local(Stored::Intact, 1), None), Decision::Ask);
}

#[test]
fn a_lone_member_yields_to_a_cluster_that_lists_it() {
    assert_eq!(decided(&local(Stored::Empty, 1), &[], None), Decision::Start);
    assert_eq!(
        decided(&local(Stored::Empty, 1), &[], Some(RivalState::Leaderless)),
        Decision::Join
    );
    assert_eq!(decided(&local(Stored::Intact, 1), &[], Some(RivalState::Serving)), Decision::Join);
    for rival in [None, Some(RivalState::Leaderless)] {
        assert_eq!(
            decided(&local(Stored::Superseded, 1), &[], rival),
            Decision::Wait(Wait::Superseded)
        );
    }
    let mut restored = local(Stored::Intact, 1);
    restored.history.lineage.origin = 99;
    assert_eq!(decided(&restored, &[], Some(RivalState::Serving)), Decision::Wait(Wait::Rival));
    assert_eq!(decided(&restored, &[], Some(RivalState::Leaderless)), Decision::Start);
}

#[test]
fn a_joining_member_needs_no_learner_and_trusts_no_member_under_repair() {
    let mut joining = local(Stored::Empty, 2);
    joining.members.push(member(3, true));
    assert_eq!(decided(&joining, &[at(Condition::Leaderless, 10)], None), Decision::Start);
    assert!(matches!(decided(&joining, &[at(Condition::Waiting, 10)], None), Decision::Wait(_)));
}

#[test]
fn an_added_member_starts_with_a_quorum_that_awaits_it_unless_a_peer_knows_it() {
    let added = |voters| Local { enrollment: Enrollment::Joining, ..local(Stored::Empty, voters) };
    let mut heard = PeerResponses::default();
    heard.responses.insert(2, at(Condition::Leaderless, 10));
    assert_eq!(decide(&added(3), Some(&heard)), Decision::Wait(Wait::Joining { silent: vec![3] }));
    heard.awaited_by.insert(2);
    assert_eq!(decide(&added(3), Some(&heard)), Decision::Start);
    assert!(matches!(decide(&added(5), Some(&heard)), Decision::Wait(_)));
    let life = BootId { incarnation: 7, boot: 1 };
    heard.responses.insert(3, (PeerStatus { life, ..PeerStatus::default() }, None));
    assert_eq!(decide(&added(3), Some(&heard)), Decision::DiskLost(3, life));
}

#[test]
fn force_is_refused_beside_a_running_quorum_and_without_a_log() {
    let forced = |stored| Local { is_forced: true, ..local(stored, 3) };
    let (running, waiting) = (at(Condition::Serving, 10), at(Condition::Waiting, 10));
    for stored in [Stored::Intact, Stored::OldCopy, Stored::Forked, Stored::Removed] {
        assert_eq!(
            decided(&forced(stored), &[running.clone(), waiting.clone()], None),
            Decision::Force
        );
        let refused = decided(&forced(stored), &[running.clone(), running.clone()], None);
        assert!(matches!(refused, Decision::NotForced(_)));
    }
    let led = PeerResponses { has_leader: true, ..PeerResponses::default() };
    assert!(matches!(decide(&forced(Stored::Intact), Some(&led)), Decision::NotForced(_)));
    assert!(matches!(decided(&forced(Stored::Lost), &[], None), Decision::NotForced(_)));
}

#[test]
fn old_copies_resume_only_when_every_voter_is_present_and_no_repair_is_possible() {
    let old = local(Stored::OldCopy, 3);
    let (copy, intact) = (at(Condition::OldCopy, 20), at(Condition::Leaderless, 30));
    let resume = Decision::Resume { floor: Position { term: 1, index: 30 }, term: 4 };
    assert_eq!(decided(&old, &[copy.clone(), intact.clone()], None), resume);
    let forked = peer(Condition::Leaderless, history(&[(1, 2, 99)], 30));
    let lost = at(Condition::Waiting, 0);
    for responses in
        [&[copy.clone()][..], &[intact.clone(), intact], &[copy.clone(), forked], &[copy, lost]]
    {
        assert!(matches!(decided(&old, responses, None), Decision::Wait(_)));
    }
    assert!(matches!(decided(&old, &[at(Condition::Serving, 30)], None), Decision::Repair(_)));
}

#[test]
fn a_forked_member_waits_only_while_it_can_have_no_quorum() {
    let foreign = peer(Condition::Serving, history(&[(1, 2, 99)], 30));
    let forked = local(Stored::Forked, 3);
    assert_eq!(decided(&forked, std::slice::from_ref(&foreign), None), Decision::Start);
    let waits = Decision::Wait(Wait::Forked { peers: vec![2, 3] });
    assert_eq!(decided(&forked, &[foreign.clone(), foreign], None), waits);
}

#[test]
fn a_peer_is_foreign_by_its_history_or_else_by_the_incarnation_that_it_knows() {
    let knows =
        |incarnation| PeerStatus { life: BootId { incarnation, boot: 1 }, ..PeerStatus::default() };
    let removed = PeerStatus { is_removed: true, ..knows(7) };
    let established = local(Stored::Forked, 3);
    let mut restored = Local { history: history(&[], 1), ..local(Stored::Forked, 3) };
    restored.history.lineage.origin = 99;
    let report = |history| peer(Condition::Serving, history).1;
    for (case, own, report, expected) in [
        ("forked", &established, report(history(&[(1, 2, 99)], 30)), [true; 4]),
        ("same history", &established, report(history(&[ROOT], 30)), [false; 4]),
        ("just restored", &restored, report(restored.history.clone()), [false, false, true, true]),
        ("earlier release", &established, None, [false, false, true, true]),
    ] {
        let statuses = [knows(0), knows(7), knows(8), removed];
        assert_eq!(statuses.map(|it| is_foreign(own, &(it, report.clone()))), expected, "{case}");
    }
}

#[test]
fn a_lone_member_keeps_its_data_from_peers_that_it_removed() {
    let decision = decided(&local(Stored::Intact, 1), &[], Some(RivalState::FormerPeers));
    assert_eq!(decision, Decision::Wait(Wait::Rival));
}
