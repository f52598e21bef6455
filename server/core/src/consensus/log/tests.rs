//! Tests that the log's invariant checks detect invalid states.

use super::*;
use crate::consensus::types::{HardState, Payload};

/// Returns a log with five durable entries, of which three are committed and two applied.
fn log() -> Log {
    let entry = |index| Entry { term: 1 + index / 4, index, payload: Payload::Empty };
    let hard_state = HardState { term: 2, vote: 0, commit: 3 };
    let entries = (1..=5).map(entry).collect();
    let stored = Stored { hard_state, entries, applied: 2, ..Stored::default() };
    let log = Log::new(stored);
    log.check_invariants();
    log.scan_entries();
    log
}

fn broken(change: impl FnOnce(&mut Log)) {
    let mut log = log();
    change(&mut log);
    log.check_invariants();
    log.scan_entries();
}

#[test]
#[should_panic(expected = "applied 4 <= applying 2")]
fn applied_must_not_exceed_applying() {
    broken(|log| log.applied = 4);
}

#[test]
#[should_panic(expected = "applying 4 <= commit 3")]
fn applying_must_not_exceed_commit() {
    broken(|log| log.applying = 4);
}

#[test]
#[should_panic(expected = "commit 6 <= last 5")]
fn commit_must_not_exceed_last_index() {
    broken(|log| log.commit = 6);
}

#[test]
#[should_panic(expected = "stable 5 <= in progress 4")]
fn stable_must_not_exceed_in_progress() {
    broken(|log| log.in_progress = 4);
}

#[test]
#[should_panic(expected = "in progress 6 <= last 5")]
fn in_progress_must_not_exceed_last_index() {
    broken(|log| log.in_progress = 6);
}

#[test]
#[should_panic(expected = "applying 2 <= stable 1")]
fn applying_must_not_exceed_stable() {
    broken(|log| log.stable = 1);
}

#[test]
#[should_panic(expected = "ends after")]
fn pending_batch_ends_must_not_decrease() {
    broken(|log| {
        let batch = |token, last| PendingBatch { token: AppendToken(token), last };
        log.pending_batches.extend([batch(1, 5), batch(2, 4)]);
    });
}

#[test]
#[should_panic(expected = "gap in the log after entry 1")]
fn a_gap_is_noticed() {
    broken(|log| log.entries[1].index = 7);
}

#[test]
#[should_panic(expected = "of term 1 follows one of term 2")]
fn a_decreasing_term_is_detected() {
    broken(|log| log.entries[4].term = 1);
}
