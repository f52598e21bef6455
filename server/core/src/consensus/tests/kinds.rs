//! Tests of follower commit and of the arbiter, on a cluster whose members have announced their kinds.

use super::cluster::{Cluster, ELECTION_TIMEOUT_TICKS, Setup};
use crate::consensus::types::MemberKind;
use crate::consensus::{Held, MembershipChange, MessageBody, NodeId, Role, TransferError};

/// Returns a cluster that member 1 leads.
fn led(voters: u64, arbiter: Option<NodeId>) -> Cluster {
    let mut cluster = Cluster::new(&Setup { voters, spares: 1, ..Setup::default() });
    cluster.announce_kinds(arbiter);
    cluster.core(1).campaign();
    cluster.stabilize();
    cluster
}

/// Proposes a command whose acknowledgements never reach the leader.
fn propose_unacknowledged(cluster: &mut Cluster) {
    let followers = cluster.ids().into_iter().skip(1);
    cluster.cut.extend(followers.map(|id| (id, 1)));
    assert!(cluster.propose(1, "x"));
    cluster.stabilize();
}

#[test]
fn a_follower_commits_what_is_durable_on_itself_and_the_leader() {
    let mut cluster = led(3, None);
    cluster.slow.insert(3);
    propose_unacknowledged(&mut cluster);
    assert_eq!([1, 2, 3].map(|id| cluster.core(id).status().commit), [1, 2, 1]);
    cluster.persist(3);
    assert_eq!(cluster.core(3).status().commit, 2);
}

#[test]
fn the_leaders_setting_decides_whether_followers_commit() {
    for (is_allowed, expected) in [(true, [1, 2, 2]), (false, [1, 1, 1])] {
        let mut cluster = led(3, None);
        cluster.core(1).allow_follower_commit(is_allowed);
        propose_unacknowledged(&mut cluster);
        assert_eq!([1, 2, 3].map(|id| cluster.core(id).status().commit), expected);
        // A later append can carry the announcement too.
        propose_unacknowledged(&mut cluster);
        assert_eq!(cluster.core(2).status().commit > 1, is_allowed);
    }
}

#[test]
fn nothing_is_announced_before_the_leaders_fsync() {
    let mut cluster = led(3, None);
    cluster.slow.insert(1);
    propose_unacknowledged(&mut cluster);
    assert_eq!(cluster.core(2).status().commit, 1);
}

#[test]
fn five_voters_wait_for_the_leader() {
    let mut cluster = led(5, None);
    propose_unacknowledged(&mut cluster);
    assert_eq!(cluster.core(2).status().commit, 1);
}

#[test]
fn a_pending_membership_change_waits_for_the_leader() {
    let mut cluster = led(3, None);
    let grown = cluster.core(1).membership().with(MembershipChange::AddVoter(4));
    cluster.core(1).propose_membership(grown, "add".into()).unwrap();
    propose_unacknowledged(&mut cluster);
    assert_eq!((cluster.core(2).last_index(), cluster.core(2).status().commit), (3, 1));
}

#[test]
fn a_peer_of_an_earlier_release_gets_only_the_messages_that_it_knows() {
    let mut cluster = led(3, None);
    cluster.core(1).set_kind(2, None);
    propose_unacknowledged(&mut cluster);
    assert_eq!([2, 3].map(|id| cluster.core(id).status().commit), [1, 2]);
}

#[test]
fn the_read_index_covers_what_a_follower_has_committed() {
    let mut cluster = led(3, None);
    propose_unacknowledged(&mut cluster);
    cluster.cut.clear();
    cluster.read(3, "r");
    cluster.stabilize();
    assert!(cluster.trace.contains("n3 serves read r at index 2"), "{}", cluster.trace);
}

#[test]
fn a_follower_in_a_later_term_ignores_the_announcement() {
    let mut cluster = led(3, None);
    cluster.slow.extend([2, 3]);
    propose_unacknowledged(&mut cluster);
    cluster.core(2).become_candidate(true);
    cluster.persist(2);
    assert_eq!(cluster.core(2).status().commit, 1);
}

/// Returns a cluster in which member 2 lacks an entry that member 1 and the arbiter 3 have committed.
fn with_lagging_member() -> Cluster {
    let mut cluster = led(3, Some(3));
    cluster.member(2).crash();
    assert!(cluster.propose(1, "x"));
    cluster.pass(2);
    cluster
}

#[test]
fn an_arbiter_leads_only_to_bring_a_data_member_up_to_date() {
    let mut cluster = with_lagging_member();
    assert_eq!(cluster.core(3).held_by_data_members(), Held { by_all: 1, by_two: 1 });
    cluster.member(1).crash();
    cluster.member(2).restart();
    cluster.pass(2 * ELECTION_TIMEOUT_TICKS + 1);
    assert!(cluster.trace.contains("n3 is leader"), "{}", cluster.trace);
    assert_eq!(cluster.leader(), Some(2));
    assert_eq!(cluster.commands(2), cluster.commands(3));
    assert_eq!(cluster.commands(2).len(), 1);
}

#[test]
fn a_leaderless_arbiter_stops_deferring_at_the_first_pre_vote_of_a_shorter_log() {
    let mut cluster = with_lagging_member();
    let term = cluster.core(3).status().term;
    let shorter = MessageBody::PreVote { last_index: 0, last_term: 0 };
    let pre_vote = super::cluster::message(2, 3, term, shorter);
    cluster.core(3).step(pre_vote.clone());
    assert_ne!(cluster.core(3).deferral_ticks(), 0, "its leader is alive");
    cluster.member(1).crash();
    cluster.pass(ELECTION_TIMEOUT_TICKS);
    cluster.core(3).step(pre_vote);
    assert_eq!(cluster.core(3).deferral_ticks(), 0);
}

#[test]
fn an_arbiter_leaves_the_election_to_a_data_member_that_is_up_to_date() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(&Setup { seed, ..Setup::default() });
        cluster.announce_kinds(Some(3));
        cluster.pass(3 * ELECTION_TIMEOUT_TICKS);
        assert!(cluster.leader().is_some() && !cluster.trace.contains("n3 is leader"));
    }
}

#[test]
fn a_failed_transfer_is_retried_with_another_target() {
    let mut cluster = led(3, None);
    let first = cluster.core(1).successor().unwrap();
    // Only the target takes itself for an arbiter, so it answers heartbeats but ignores `TimeoutNow`.
    cluster.core(first).set_kind(first, Some(MemberKind::Arbiter));
    cluster.core(1).transfer(first).unwrap();
    cluster.pass(ELECTION_TIMEOUT_TICKS * 3 / 2);
    assert!(!cluster.core(1).hands_over());
    assert_ne!(cluster.core(1).successor().unwrap(), first);
}

#[test]
fn an_arbiter_is_no_transfer_target() {
    let mut cluster = with_lagging_member();
    assert_eq!(cluster.core(1).transfer(3), Err(TransferError::NotVoter));
    assert_ne!(cluster.core(1).successor(), Some(3));
    let term = cluster.core(3).status().term;
    cluster.core(3).step(super::cluster::message(1, 3, term, MessageBody::TimeoutNow));
    assert_eq!(cluster.core(3).role(), Role::Follower);
}

#[test]
fn a_transfer_ends_when_its_target_announces_that_it_is_an_arbiter() {
    for (kind, continues) in [(MemberKind::Data, true), (MemberKind::Arbiter, false)] {
        let mut cluster = with_lagging_member();
        cluster.core(1).set_kind(2, None);
        cluster.core(1).transfer(2).unwrap();
        cluster.core(1).set_kind(3, Some(MemberKind::Arbiter));
        assert!(cluster.core(1).hands_over(), "only the target's kind matters");
        cluster.core(1).set_kind(2, Some(kind));
        assert_eq!(cluster.core(1).hands_over(), continues);
    }
}

#[test]
fn an_arbiter_without_the_entries_waits_for_the_member_with_the_state() {
    let mut cluster = with_lagging_member();
    cluster.member(3).compact(2);
    cluster.member(1).crash();
    cluster.member(2).restart();
    cluster.pass(4 * ELECTION_TIMEOUT_TICKS);
    assert_eq!(cluster.commands(2), [""; 0], "an arbiter sends no snapshot");
    cluster.member(1).restart();
    cluster.pass(4 * ELECTION_TIMEOUT_TICKS);
    assert_eq!((cluster.leader(), cluster.commands(2).len()), (Some(1), 1));
}
