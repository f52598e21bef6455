//! Tests that the core's invariant checks detect invalid states.

use super::fixture::Fixture;
use crate::consensus::core::{Core, RoleState};
use crate::consensus::progress::{Progress, ProgressState};
use crate::consensus::types::{AppendToken, Payload};

/// Returns a newly elected leader of a three-member cluster, before any follower has acknowledged an append.
fn leader() -> Core {
    let bench = Fixture::leader_after(3, &[1, 1], 1);
    bench.core.check_invariants();
    bench.core.scan_invariants();
    bench.core
}

fn broken(change: impl FnOnce(&mut Core)) {
    let mut core = leader();
    change(&mut core);
    core.check_invariants();
    core.scan_invariants();
}

fn broken_progress(change: impl FnOnce(&mut Progress)) {
    broken(|core| change(core.role_state.expect_leader().progress.get_mut(&2).unwrap()));
}

#[test]
#[should_panic(expected = "a leader must record itself as the leader")]
fn a_leader_that_follows_is_noticed() {
    broken(|core| core.leader = 2);
}

#[test]
#[should_panic(expected = "a follower must not record itself as the leader")]
fn a_follower_that_leads_is_noticed() {
    broken(|core| core.role_state = RoleState::Follower);
}

#[test]
#[should_panic(expected = "a leader must have voted for itself")]
fn a_leader_without_its_own_vote_is_noticed() {
    broken(|core| core.vote = 3);
}

#[test]
#[should_panic(expected = "last log term 2 exceeds current term 1")]
fn an_entry_from_a_future_term_is_detected() {
    broken(|core| {
        (core.role_state, core.leader) = (RoleState::Follower, 0);
        core.term = 1;
    });
}

#[test]
#[should_panic(expected = "forwarded reads are pending, but the leader is 1")]
fn forwarded_reads_on_a_leader_are_detected() {
    broken(|core| {
        core.forwarded.insert(bytes::Bytes::new(), 0);
    });
}

#[test]
#[should_panic(expected = "log and outbox disagree on the number of batches in flight")]
fn a_batch_unknown_to_the_log_is_detected() {
    broken(|core| core.outbox.in_flight.push_back((AppendToken(1), vec![])));
}

#[test]
#[should_panic(expected = "batch AppendToken(1) is in flight after AppendToken(3)")]
fn batches_out_of_order_are_noticed() {
    broken(|core| {
        core.outbox.in_flight = [3, 1].map(|token| (AppendToken(token), vec![])).into();
    });
}

#[test]
#[should_panic(expected = "leader must track exactly the other members")]
fn progress_of_a_non_member_is_detected() {
    broken(|core| {
        let leader = core.role_state.expect_leader();
        leader.progress.insert(9, Progress::new(1));
    });
}

#[test]
#[should_panic(expected = "follows the joint")]
fn a_change_in_a_joint_membership_is_noticed() {
    broken(|core| {
        core.membership.outgoing = vec![1, 2];
        let (membership, command) = (Box::default(), bytes::Bytes::new());
        core.append_change(Payload::Membership { membership, command });
    });
}

#[test]
#[should_panic(expected = "retiring leader is still a voter")]
fn a_voter_that_retires_is_noticed() {
    broken(|core| core.role_state.expect_leader().is_retiring = true);
}

#[test]
#[should_panic(expected = "match index 3 < next index 3")]
fn next_index_must_exceed_match_index() {
    broken_progress(|follower| (follower.matched, follower.next) = (3, 3));
}

#[test]
#[should_panic(expected = "follower 2: match index 4 exceeds last index 3")]
fn match_index_must_not_exceed_last_index() {
    broken_progress(|follower| (follower.matched, follower.next) = (4, 5));
}

#[test]
#[should_panic(expected = "in-flight append ends at index 1, expected above 2")]
fn in_flight_indexes_must_increase() {
    broken_progress(|follower| {
        follower.state = ProgressState::Replicate { inflight: [(2, 0..1), (1, 1..2)].into() };
    });
}

#[test]
#[should_panic(expected = "17 appends in flight exceed the limit of 16")]
fn appends_in_flight_keep_to_the_window() {
    broken_progress(|follower| {
        follower.state =
            ProgressState::Replicate { inflight: (1..=17).map(|last| (last, 0..0)).collect() };
    });
}

#[test]
#[should_panic(expected = "awaits a snapshot, but the log starts at 1")]
fn an_unnecessary_snapshot_is_detected() {
    broken_progress(|follower| follower.state = ProgressState::Snapshot { after: 1 });
}
