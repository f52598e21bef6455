//! The evidence for a linearizability violation must be minimal: its responses contradict each other, and the history
//! is linearizable without any one of them.

use crate::world::mutate::damage;
use crate::world::{Dice, Shape, legal};
use mettle_checker::history::*;
use mettle_checker::{Options, Verdict, Violation, check};

/// Returns `history` with only the `kept` responses. Other reads are removed. Other writes get an unknown outcome,
/// unless `writes` is set.
fn forgotten(history: &History, kept: &[u64], writes: bool) -> History {
    let mut left = History { origin: history.origin.clone(), records: Vec::new() };
    for record in &history.records {
        if !record.request.op().is_operation() {
            continue;
        }
        let mut record = record.clone();
        if !kept.contains(&record.id) && record.outcome != Outcome::Unknown {
            if !changed(&record) {
                continue;
            }
            if writes {
                left.records.push(record);
                continue;
            }
            record =
                Record { return_ns: None, outcome: Outcome::Unknown, response: None, ..record };
            // A process must not continue after an unknown outcome, so use a new one.
            record.process += 1_000 * (record.id + 1);
        }
        left.records.push(record);
    }
    left
}

fn changed(record: &Record) -> bool {
    match &record.response {
        Some(Response::Put(_) | Response::Compact(_)) => true,
        Some(Response::DeleteRange(answer)) => answer.deleted > 0,
        Some(Response::Txn(answer)) => changes(answer),
        _ => false,
    }
}

fn changes(answer: &TxnResponse) -> bool {
    answer.responses.iter().any(|response| match response {
        ResponseOp::Put(_) => true,
        ResponseOp::DeleteRange(delete) => delete.deleted > 0,
        ResponseOp::Txn(inner) => changes(inner),
        ResponseOp::Range(_) => false,
    })
}

fn options(steps: u64) -> Options {
    Options { steps, ..Options::default() }
}

fn broken(history: &History) -> bool {
    matches!(check(history, &options(200_000)).verdict, Verdict::Broken(_))
}

/// Checks the evidence for mutated histories, and returns a histogram of its size. `writes` selects the findings whose
/// message says that they rely on the acknowledged writes.
fn smallest(seeds: u64, operations: u64, writes: bool) -> [usize; 6] {
    const MUTATIONS: u64 = 8;
    let marker = if writes { "regardless of what the other reads" } else { "even if every other" };
    let mut sizes = [0; 6];
    for seed in 0..seeds {
        let shape = Shape {
            seed,
            operations,
            keys: 3,
            unknown_per_mille: if writes { 40 } else { 150 },
            watchers: 0,
            ..Shape::default()
        };
        let sound = legal(shape);
        for mutation in 0..MUTATIONS {
            let mut history = sound.clone();
            if !damage(&mut history, &mut Dice::new(seed * MUTATIONS + mutation)) {
                continue;
            }
            let Verdict::Broken(found) = check(&history, &options(5_000)).verdict else { continue };
            if !found.reason.contains(marker)
                || found.reason.contains("a smaller counterexample may exist")
            {
                continue;
            }
            sizes[found.evidence.len().min(5)] += 1;
            needed(&history, &found, writes);
        }
    }
    sizes
}

/// Asserts that the evidence is contradictory, and that removing any one of its records resolves the contradiction.
fn needed(history: &History, found: &Violation, writes: bool) {
    let all = forgotten(history, &found.evidence, writes);
    assert!(broken(&all), "{found:?}");
    for id in &found.evidence {
        let record = history.records.iter().find(|record| record.id == *id);
        if record.is_some_and(|it| it.outcome == Outcome::Unknown || writes && changed(it)) {
            continue; // A write is listed only to explain what a read should have returned.
        }
        let rest = found.evidence.iter().copied().filter(|other| other != id);
        let rest = forgotten(history, &rest.collect::<Vec<_>>(), writes);
        assert!(!broken(&rest), "the evidence is not minimal, record {id} is redundant: {found:?}");
    }
}

#[test]
fn evidence_needs_each_response() {
    let sizes = smallest(80, 30, false);
    assert!(sizes.iter().sum::<usize>() > 5 && sizes[2] > 0, "{sizes:?}");
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn evidence_without_writes_needs_each_read() {
    let sizes = smallest(24, 160, true);
    assert!(sizes.iter().sum::<usize>() > 5 && sizes[2] > 0, "{sizes:?}");
}
