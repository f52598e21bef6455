//! Compares the checker, in batch and in follow mode, with the [reference](crate::reference).

use std::collections::BTreeMap;
use std::ops::Range;

use mettle_checker::follow::{FollowOptions, Follower};
use mettle_checker::history::{History, Response};
use mettle_checker::{ClusterSettings, Options, Skipped, Verdict, examine};

use crate::reference::{corrupt, generate, is_legal};

/// A verdict, and the counts of skips that can hide a wrong response.
type Outcome = (Verdict, BTreeMap<&'static str, u64>);

fn outcome(verdict: Verdict, skipped: &Skipped) -> Outcome {
    (verdict, skipped.counts().filter(|(name, _)| !name.ends_with("liveness")).collect())
}

fn cluster() -> ClusterSettings {
    ClusterSettings { every_grant: true, ..ClusterSettings::default() }
}

fn batch(history: &History) -> Outcome {
    let found = examine(
        history,
        &Options { lease_tolerance_ns: 0, cluster: cluster(), ..Options::default() },
    );
    outcome(found.report.verdict, &found.skipped)
}

/// Checks a window after every `stride` records.
fn follow(history: &History, stride: usize) -> Outcome {
    let options =
        FollowOptions { lease_tolerance_ns: 0, cluster: cluster(), ..FollowOptions::default() };
    let mut follower = Follower::new(history.origin.clone(), options);
    for records in history.records.chunks(stride) {
        follower.called_before(records[0].call_ns).expect("well formed");
        follower.settle().expect("well formed");
        for record in records {
            follower.push(record.clone()).expect("well formed");
        }
    }
    let report = follower.finish().expect("well formed");
    outcome(report.verdict, &follower.skipped())
}

/// The cases in which the checker was wrong.
#[derive(Default)]
struct Failures(Vec<String>);

impl Failures {
    fn add(&mut self, name: &str, history: &History, found: &Outcome) {
        let path = std::env::temp_dir().join(format!("mettle-{}.ndjson", name.replace('/', ".")));
        std::fs::write(&path, history.write_to(Vec::new()).expect("memory is writable"))
            .expect("the directory is writable");
        self.0.push(format!("{}: {found:?}", path.display()));
        if self.0.len() >= 30 {
            self.assert_none();
        }
    }

    fn assert_none(&self) {
        assert!(self.0.is_empty(), "the reference disagrees:\n{}", self.0.join("\n"));
    }
}

fn compare(seeds: impl Iterator<Item = u64> + Clone) {
    let (mut failures, mut illegal, mut excused) = (Failures::default(), 0, 0);
    for seed in seeds.clone() {
        let history = generate::history(seed, 8 + seed % 9, 12);
        let whole = batch(&history);
        if matches!(&whole.0, Verdict::Unknown(it) if it.checker == "assumptions") {
            continue;
        }
        let is_legal = is_legal(&history);
        illegal += u64::from(!is_legal);
        for (mode, found) in [("batch", whole), ("follow", follow(&history, 1 + seed as usize % 4))]
        {
            match (&found.0, is_legal) {
                (Verdict::Legal, true) | (Verdict::Broken(_), false) => {}
                (Verdict::Legal, false) if !found.1.is_empty() => excused += 1,
                _ => failures.add(&format!("{mode}-{seed}"), &history, &found),
            }
        }
    }
    failures.assert_none();
    assert!(
        illegal * 8 > seeds.count() as u64 && excused * 25 < illegal,
        "{illegal} illegal, {excused} excused"
    );
}

fn accept_long(seeds: Range<u64>) {
    let mut failures = Failures::default();
    for seed in seeds {
        let history = generate::history(seed, [30, 300][seed as usize % 2], 0);
        for (mode, found) in
            [("batch", batch(&history)), ("follow", follow(&history, 1 + seed as usize % 23))]
        {
            if found.0 != Verdict::Legal {
                failures.add(&format!("long-{mode}-{seed}"), &history, &found);
            }
        }
    }
    failures.assert_none();
}

/// Removes the lease queries, all of which the verdict must count as not checked in full.
fn without_queries(history: &History, found: &Outcome) -> History {
    let mut rest = history.clone();
    rest.records.retain(|it| {
        !matches!(it.response, Some(Response::LeaseTimeToLive(_) | Response::LeaseLeases(_)))
    });
    let removed = (history.records.len() - rest.records.len()) as u64;
    assert_eq!(found.1.get("lease_query").copied().unwrap_or(0), removed);
    rest
}

fn corrupt(seeds: Range<u64>) {
    let (mut failures, mut all, mut rejected) = (Failures::default(), 0, 0);
    for seed in seeds {
        let original = generate::history(seed, 10, 0);
        assert!(is_legal(&original), "seed {seed}");
        let usual = batch(&original).1;
        for (index, record) in original.records.iter().enumerate() {
            let mut history = original.clone();
            for (path, response) in record.response.iter().flat_map(corrupt::variants) {
                history.records[index].response = Some(response);
                let found = batch(&history);
                // Only a skip that this record caused is an excuse.
                let is_counted = found.1.iter().any(|(name, count)| Some(count) > usual.get(name));
                let is_right = match &found.0 {
                    Verdict::Broken(_) => !is_legal(&history),
                    Verdict::Legal => is_counted || is_legal(&without_queries(&history, &found)),
                    Verdict::Unknown(it) => path == "/header" || it.checker == "assumptions",
                };
                all += 1;
                rejected += u64::from(matches!(found.0, Verdict::Broken(_)));
                if !is_right {
                    failures.add(
                        &format!("{:?}{path}-{seed}-{}", record.request.op(), record.id),
                        &history,
                        &found,
                    );
                }
            }
        }
    }
    failures.assert_none();
    assert!(rejected * 3 > all * 2, "only {rejected} of {all} corruptions were rejected");
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn verdicts_agree_when_ids_are_reused() {
    // In the last two, an acknowledged revocation and an expiry of one id are not interchangeable.
    compare((0..1_500).chain([4_461, 9_250]));
}

#[test]
fn long_histories_that_reuse_ids_are_legal() {
    accept_long(0..10);
}

#[test]
fn every_corrupted_field_is_rejected_or_counted() {
    corrupt(0..20);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn many_verdicts_agree() {
    compare(1_500..30_000);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn many_long_histories_are_legal() {
    accept_long(10..300);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn many_corrupted_fields_are_rejected_or_counted() {
    corrupt(20..250);
}
