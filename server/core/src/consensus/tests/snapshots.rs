//! Tests of snapshot edge cases that the golden scripts do not cover, and of `Stored::settle`.

use super::cluster::entries_of;
use super::fixture::{Fixture, accepted, heartbeat};
use crate::consensus::{
    HardState, INFLIGHT_BYTES_MAX, MessageBody, SafetyViolation, SnapshotMark, Stored,
};

/// Returns the leader of three members, with its log compacted up to index 4 and a snapshot pending for follower 2.
fn leader_with_a_laggard() -> Fixture {
    let mut bench = Fixture::leader_after(3, &[1, 1, 1, 1], 1);
    bench.receive(3, 2, accepted(5));
    bench.core.applied(5);
    bench.core.compact(4);
    assert_eq!(bench.core.first_index(), 5);
    let body = MessageBody::AppendRejected { rejected: 4, hint_index: 1, hint_term: 1 };
    bench.receive(2, 2, body);
    assert_eq!(bench.snapshots_to, [2]);
    bench
}

#[test]
fn the_follower_is_probed_after_a_failed_snapshot() {
    let mut bench = leader_with_a_laggard();
    bench.core.snapshot_sent(2, false);
    assert_eq!(bench.drain(), [], "no retry before the follower responds");
    // The snapshot was installed and only its acknowledgement was lost. The follower would reject a second one.
    let answer = MessageBody::HeartbeatResponse { context: bytes::Bytes::new() };
    let asked = bench.receive(2, 2, answer);
    let asks = |body: &MessageBody| matches!(body, MessageBody::Append { prev_index: 4, .. });
    assert!(asked.len() == 1 && asks(&asked[0].body), "{asked:?}");
    bench.receive(2, 2, accepted(5));
    assert_eq!(bench.snapshots_to, [2], "no second snapshot");
}

#[test]
fn a_follower_that_is_far_behind_is_sent_a_window_of_bytes_and_each_entry_once() {
    let mut bench = leader_with_a_laggard();
    let command = bytes::Bytes::from(vec![0; INFLIGHT_BYTES_MAX / 4]);
    for _ in 0..12 {
        bench.core.propose(command.clone()).unwrap();
        bench.drain();
    }
    bench.core.snapshot_sent(2, true);
    bench.drain();
    let mut sent_after = |held| -> Vec<u64> {
        let sent = bench.receive(2, 2, accepted(held)).into_iter().filter(|sent| sent.to == 2);
        let entries = sent.flat_map(|sent| match sent.body {
            MessageBody::Append { entries, .. } => entries,
            _ => Vec::new(),
        });
        entries.map(|entry| entry.index).collect()
    };
    assert_eq!(sent_after(5), [6, 7, 8, 9]);
    assert_eq!(sent_after(7), [10, 11]);
}

#[test]
fn entries_after_a_snapshot_are_kept_until_acknowledged() {
    let mut bench = leader_with_a_laggard();
    let held = |bench: &Fixture| bench.core.held_by_all(|_| true);
    assert_eq!(held(&bench), 5, "the pending snapshot covers at least index 5");
    for index in 6..9 {
        bench.core.propose(bytes::Bytes::new()).unwrap();
        bench.drain();
        bench.receive(3, 2, accepted(index));
    }
    assert_eq!(held(&bench), 5);
    bench.core.snapshot_sent(2, true);
    bench.drain();
    assert!(held(&bench) <= 5, "the follower has not acknowledged the snapshot yet");
    bench.receive(2, 2, accepted(6));
    assert_eq!(held(&bench), 6);
    bench.receive(2, 2, accepted(8));
    assert_eq!(held(&bench), 8);
}

#[test]
fn a_leader_keeps_entries_for_an_unreachable_follower() {
    let mut bench = Fixture::leader_after(3, &[1, 1, 1, 1], 1);
    let held = |bench: &Fixture, away| bench.core.held_by_all(|id| id != away);
    assert_eq!(held(&bench, 0), 0, "no follower has acknowledged an entry yet");
    bench.receive(3, 2, accepted(5));
    bench.receive(2, 2, accepted(3));
    bench.core.unreachable(2);
    assert_eq!((held(&bench, 0), held(&bench, 2)), (3, 5));
}

#[test]
fn a_follower_that_needs_a_snapshot_is_sent_only_one() {
    let mut bench = leader_with_a_laggard();
    for _ in 0..3 {
        bench.receive(2, 2, MessageBody::HeartbeatResponse { context: bytes::Bytes::new() });
    }
    assert_eq!(bench.snapshots_to, [2]);
}

#[test]
fn a_member_that_lost_what_it_acknowledged_stops() {
    let mut bench = Fixture::new(3, &[1, 1], 1);
    bench.receive(2, 1, heartbeat(3));
    assert_eq!(bench.broken, Some(SafetyViolation::LostEntries { known: 3, last: 2 }));
}

#[test]
fn an_acknowledgement_may_precede_the_end_of_a_snapshot() {
    let mut bench = leader_with_a_laggard();
    let sent = bench.receive(2, 2, accepted(4));
    assert!(sent.iter().any(|it| matches!(it.body, MessageBody::Append { prev_index: 4, .. })));
}

#[test]
fn a_snapshot_behind_the_commit_index_changes_nothing() {
    let mut bench = Fixture::new(3, &[1, 1, 1, 1], 1);
    bench.receive(2, 1, heartbeat(3));
    let mark = SnapshotMark { index: 2, term: 1, ..SnapshotMark::default() };
    assert_eq!(bench.receive(2, 1, MessageBody::Snapshot { mark })[0].body, accepted(3));
    assert_eq!((bench.core.first_index(), bench.core.last_index()), (1, 4));
}

#[test]
fn a_snapshot_that_is_newer_than_its_message_raises_the_term() {
    let mut bench = Fixture::new(3, &[1, 1], 1);
    let mark = SnapshotMark { index: 5, term: 2, membership: bench.core.membership().clone() };
    let sent = bench.receive(2, 1, MessageBody::Snapshot { mark });
    assert_eq!((sent[0].term, &sent[0].body), (2, &accepted(5)));
    assert_eq!(bench.core.status().term, 2);
}

fn stored(start: u64, terms: &[u64], commit: u64) -> Stored {
    Stored {
        hard_state: HardState { term: 3, vote: 2, commit },
        snapshot: SnapshotMark { index: start, term: 1, ..SnapshotMark::default() },
        entries: entries_of(start + 1, terms),
        applied: 0,
    }
}

#[test]
fn a_log_that_agrees_with_the_state_is_kept() {
    let settled = stored(2, &[1, 2, 3], 3).settle(4, 2).unwrap();
    assert_eq!((settled.snapshot.index, settled.entries.len(), settled.applied), (2, 3, 4));
    assert_eq!(settled.hard_state.commit, 4, "commit index must cover the applied index");
}

#[test]
fn a_log_that_ends_before_the_state_or_disagrees_with_it_restarts_after_it() {
    for (applied, term) in [(9, 3), (4, 3)] {
        let settled = stored(2, &[1, 2, 2], 3).settle(applied, term).unwrap();
        assert_eq!((settled.snapshot.index, settled.snapshot.term), (applied, term));
        assert!(settled.entries.is_empty());
    }
}

#[test]
fn a_term_learned_from_the_state_alone_comes_without_a_vote() {
    let settled = stored(2, &[], 2).settle(9, 7).unwrap();
    assert_eq!((settled.hard_state.term, settled.hard_state.vote), (7, 0));
}

#[test]
fn a_log_that_lost_committed_entries_is_refused() {
    let known_beyond_the_end = stored(2, &[1], 5).settle(3, 1).unwrap_err();
    assert_eq!(known_beyond_the_end, SafetyViolation::LostEntries { known: 5, last: 3 });
    let state_before_the_log = stored(2, &[1], 2).settle(1, 1).unwrap_err();
    assert_eq!(state_before_the_log, SafetyViolation::LostEntries { known: 2, last: 1 });
    let mut gap = stored(2, &[1, 1], 2);
    gap.entries.remove(0);
    assert_eq!(gap.settle(2, 1).unwrap_err(), SafetyViolation::Gap { expected: 3, found: 4 });
}
