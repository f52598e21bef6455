//! The evidence names the wrong response, and the other checks go on without it.

use mettle_checker::history::*;
use mettle_checker::{Options, Report, Verdict, check};

use crate::reference::corrupt::variants;
use crate::world::{Dice, Shape, legal};

fn history(seed: u64) -> History {
    let mut history = legal(Shape {
        seed,
        operations: 80,
        unknown_per_mille: 200,
        watchers: seed % 3,
        leases: [0, 6][seed as usize % 2],
        simple: seed.is_multiple_of(5),
        ..Shape::default()
    });
    history.origin.start_revision = Some(1);
    history
}

/// Returns the wrong responses that `record` may get: one changed field, or a value from a write of unknown outcome.
fn corruptions(history: &History, record: &Record) -> Vec<(String, Response)> {
    let mut all: Vec<_> = record.response.iter().flat_map(variants).collect();
    let Some(Response::Range(range)) = &record.response else { return all };
    let unknown = history.records.iter().filter(|it| it.outcome == Outcome::Unknown);
    for op in unknown.flat_map(|it| it.request.ops()) {
        if let PlainOp::Put(put) = op
            && let Some(index) = range.kvs.iter().position(|kv| kv.key == put.key)
        {
            let mut range = range.clone();
            range.kvs[index].value = put.value.clone();
            all.push((format!("/kvs/{index}/value"), Response::Range(range)));
        }
    }
    all
}

fn corrupt(seeds: impl Iterator<Item = u64> + Clone) {
    const PER_SEED: u64 = 12;
    let (mut illegal, mut missed) = (0, Vec::new());
    for seed in seeds.clone() {
        let (original, mut dice) = (history(seed), Dice::new(seed));
        let mut answered: Vec<_> = original.records.iter().enumerate().collect();
        answered.retain(|(_, it)| it.request.op().is_operation() && it.outcome != Outcome::Unknown);
        for _ in 0..PER_SEED {
            let (index, record) = answered[dice.below(answered.len() as u64) as usize];
            let mut all = corruptions(&original, record);
            let (path, response) = all.swap_remove(dice.below(all.len() as u64) as usize);
            let mut history = original.clone();
            history.records[index].response = Some(response);
            let Verdict::Broken(found) = check(&history, &Options::default()).verdict else {
                continue;
            };
            illegal += 1;
            if !found.evidence.contains(&record.id) {
                let (id, op) = (record.id, record.request.op());
                missed.push(format!("seed {seed}, record {id}, {op:?}{path}: {found:?}"));
            }
        }
    }
    assert!(missed.is_empty(), "{} of {illegal} missed:\n{}", missed.len(), missed.join("\n"));
    assert!(2 * illegal > PER_SEED * seeds.count() as u64, "only {illegal} histories were illegal");
}

#[test]
fn the_evidence_contains_the_corrupted_response() {
    // Seed 147 corrupts the id of a grant. In seed 164, a wrong revision misplaces a write of unknown outcome.
    corrupt((0..12).chain([147, 164]));
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn the_evidence_contains_many_corrupted_responses() {
    corrupt(30..600);
}

/// Removes a key from each of the last `count` complete listings, and returns their ids in order of arrival.
fn omit_keys(history: &mut History, count: usize) -> Vec<u64> {
    let mut changed = Vec::new();
    for record in history.records.iter_mut().rev() {
        if let (Request::Range(request), Some(Response::Range(range))) =
            (&record.request, &mut record.response)
            && changed.len() < count
            && !request.serializable
            && !request.range_end.is_empty()
            && range.kvs.pop().is_some()
        {
            changed.push((record.return_ns, record.id));
        }
    }
    changed.sort_unstable();
    changed.into_iter().map(|it| it.1).collect()
}

/// An omitted key looks deleted, which misleads the search at an earlier revision.
#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_read_that_omits_a_key_is_named_first() {
    let mut tried = 0;
    for (seed, count) in (0..30).flat_map(|seed| [(seed, 1), (seed, 3)]) {
        let mut history = history(seed);
        let wrong = omit_keys(&mut history, count);
        if let Verdict::Broken(found) = check(&history, &Options::default()).verdict {
            assert!(wrong.contains(&found.evidence[0]), "seed {seed}, {wrong:?}: {found:?}");
            tried += 1;
        }
    }
    assert!(tried > 45, "only {tried} histories were illegal");
}

fn broken(report: &Report) -> Vec<&'static str> {
    let broken = report.checks.iter().filter(|it| matches!(it.verdict, Verdict::Broken(_)));
    broken.map(|check| check.name).collect()
}

/// Changes the version in the first put event. Only a replay of the store can detect that.
fn corrupt_event(history: &mut History) -> Option<()> {
    let event = history.records.iter_mut().find_map(|record| match &mut record.response {
        Some(Response::Watch(it)) => it.events.iter_mut().find(|it| it.kind == EventType::Put),
        _ => None,
    });
    event?.kv.version += 100;
    Some(())
}

#[test]
fn wrong_reads_do_not_turn_the_watch_checks_off() {
    for (seed, count) in (0..8).flat_map(|seed| [(seed, 1), (seed, 5)]) {
        let mut history = legal(Shape { seed, operations: 200, ..Shape::default() });
        omit_keys(&mut history, count);
        let report = check(&history, &Options::default());
        let open = report.checks.iter().filter(|it| it.verdict != Verdict::Legal);
        assert_eq!(open.map(|it| it.name).collect::<Vec<_>>(), ["linearizability"], "seed {seed}");
        corrupt_event(&mut history).expect("the watcher receives a put");
        let report = check(&history, &Options::default());
        assert_eq!(broken(&report), ["linearizability", "watch.event"], "seed {seed}");
    }
}
