//! The oracle against examples from the manual.

use super::Directory::{Intact, New, OldCopy, StateLost, WalLost, Wiped};
use super::*;

/// Returns `voters` data members, of which the first run on these directories.
fn cluster(voters: u32, running: &[Directory]) -> Situation {
    let node = |member: Member| match running.get(member.index()) {
        Some(directory) => Node { is_running: true, ..Node::stopped(Role::Data, true, *directory) },
        None => Node::stopped(Role::Data, true, Intact),
    };
    Situation {
        nodes: Member::all(voters).map(|it| (it, node(it))).collect(),
        ..Situation::default()
    }
}

fn second(situation: &mut Situation) -> &mut Node {
    situation.nodes.get_mut(&Member::new(2)).unwrap()
}

#[test]
fn a_repair_needs_a_quorum_of_the_others() {
    let first = |voters, running: &[Directory]| cluster(voters, running).predict(Member::first());
    assert_eq!(first(3, &[Wiped, Intact, Intact]), Some(Row::Wiped));
    assert_eq!(first(3, &[Wiped, Intact]), Some(Row::WipedWaits));
    assert_eq!(first(2, &[WalLost]), Some(Row::WalLostWaits));
    assert_eq!(first(2, &[WalLost, Intact]), Some(Row::WalLostForGood));
    assert_eq!(first(3, &[WalLost, Intact]), Some(Row::WalLostWaits));
    assert_eq!(first(3, &[OldCopy, Intact]), Some(Row::OldCopyWaits));
    assert_eq!(first(3, &[OldCopy, Intact, OldCopy]), Some(Row::OldCopyResumes));
}

#[test]
fn a_lost_state_without_a_leader_may_need_a_stopped_source() {
    let first = |voters, running: &[Directory]| cluster(voters, running).predict(Member::first());
    assert_eq!(first(3, &[StateLost, Intact]), None);
    assert_eq!(first(3, &[StateLost, Intact, StateLost]), Some(Row::StateLost));
    assert_eq!(first(5, &[StateLost, Intact, Intact, Intact]), Some(Row::StateLost));
    assert_eq!(first(3, &[StateLost]), Some(Row::StateLostWaits));
}

#[test]
fn a_new_member_of_three_needs_both_others() {
    assert_eq!(cluster(3, &[New, Intact]).predict(Member::first()), Some(Row::NoWitnesses));
    assert_eq!(cluster(3, &[New, New]).predict(Member::first()), Some(Row::NoWitnesses));
    assert_eq!(cluster(3, &[New, Intact, Intact]).predict(Member::first()), Some(Row::FirstStart));
}

#[test]
fn a_force_is_refused_beside_a_quorum() {
    let forced = |running: &[Directory]| {
        Situation { forced: Some(Member::first()), ..cluster(3, running) }.predict(Member::first())
    };
    assert_eq!(forced(&[Intact; 3]), Some(Row::ForcedBesideQuorum));
    assert_eq!(forced(&[Intact, Intact, StateLost]), None, "the others may have a leader");
    assert_eq!(forced(&[Intact; 2]), Some(Row::Forced));
    assert_eq!(forced(&[WalLost]), Some(Row::ForcedWithoutWal));
    let behind = |running: &[Directory]| {
        let member = Some(Member::first());
        Situation { forced: member, behind: member, ..cluster(3, running) }.predict(Member::first())
    };
    assert_eq!(behind(&[Intact; 2]), Some(Row::ForcedBesideWrites));
    assert_eq!(behind(&[Intact]), Some(Row::Forced));
}

#[test]
fn only_a_lone_member_without_writes_joins_by_itself() {
    // With no peer, with a peer that has no leader, and with a quorum.
    let rows = |directory| {
        [1, 2, 3].map(|running| {
            cluster(3, &[directory, Intact, Intact][..running]).predict(Member::first()).unwrap()
        })
    };
    let written = |has_same_id| rows(Directory::WrittenAlone { has_same_id });
    assert_eq!(rows(Directory::Alone), [Row::Unreached, Row::SupersededWaits, Row::Superseded]);
    assert_eq!(written(false), [Row::Unreached, Row::IgnoresOtherId, Row::IgnoresOtherId]);
    assert_eq!(written(true), [Row::Unreached, Row::Contradicted, Row::Contradicted]);
    assert_eq!(rows(Directory::InConflict), [Row::InConflict; 3]);
}

#[test]
fn a_change_keeps_a_quorum_and_a_copy() {
    let mut two = cluster(3, &[Intact; 2]);
    assert_eq!([true, false].map(|it| two.predict_add(it)), [Row::AddCostsQuorum, Row::Add]);
    assert_eq!(two.predict_remove(Member::first(), true), Row::RemoveCostsQuorum);
    assert_eq!(two.predict_remove(Member::new(3), true), Row::Remove);
    second(&mut two).role = Role::Arbiter;
    assert_eq!(two.predict_remove(Member::first(), false), Row::RemoveLastCopy);
}
