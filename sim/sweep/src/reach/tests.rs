//! Tests of what is new in a run, and of what the summary and the page make of it.

use mettle_reports::verdict::Status;

use super::*;
use crate::flags::SweepFlags;
use crate::record::sample_verdict;
use crate::{Continuation, Outcome};

/// A run in which a server with ten blocks reaches some, each at the time of its index. A fault begins at time 5.
fn reach(blocks: &[u32]) -> RunReach {
    let hits = blocks.iter().map(|index| (*index, u64::from(*index))).collect();
    let file = FileHits {
        id: "a".into(),
        name: "server".into(),
        path: "/absent/server".into(),
        blocks: 10,
        is_subject: true,
        hits,
    };
    RunReach { files: vec![file], first_fault_ns: Some(5), ..RunReach::default() }
}

fn run(seed: u64, blocks: &[u32]) -> RunRecord {
    let passed = Outcome::Verdict(Box::new(sample_verdict(Status::Pass)));
    RunRecord { reach: vec![reach(blocks)], ..RunRecord::new("mine", seed, passed, String::new()) }
}

/// A shard begins with seed 0 or 1.
fn rows(runs: impl IntoIterator<Item = RunRecord>) -> String {
    let mut all = Reach::default();
    for run in runs {
        if run.seed < 2 && run.continuation.is_none() {
            all.begin_shard();
        }
        all.add_run(&run);
    }
    all.totals()
        .unwrap()
        .rows()
        .iter()
        .map(|(_, text)| text.as_str())
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn only_what_no_earlier_run_has_reached_is_new() {
    let tracker = Tracker::new(&SweepFlags::default()).unwrap().unwrap();
    assert_eq!(tracker.sift(&mut reach(&[1, 7])), Some(7));
    let mut second = reach(&[1, 3, 7]);
    assert_eq!((tracker.sift(&mut second), &second), (Some(3), &reach(&[3])));
    assert_eq!(tracker.sift(&mut reach(&[3])), None);
}

#[test]
fn a_helper_is_no_news() {
    let tracker = Tracker::new(&SweepFlags::default()).unwrap().unwrap();
    tracker.sift(&mut reach(&[1]));
    let mut run = reach(&[2]);
    run.files[0] = FileHits { id: "mkdir".into(), is_subject: false, ..run.files[0].clone() };
    assert_eq!(tracker.sift(&mut run), None);
}

#[test]
fn the_trend_follows_the_seeds_and_not_the_order_of_the_shards() {
    let shard = |parity: u64, late: &'static [u32]| {
        (0..6).map(move |place| {
            run(2 * place + parity, [&[1, 2][..], &[], &[], &[], &[], late][place as usize])
        })
    };
    let flat = rows(shard(0, &[]).chain(shard(1, &[])));
    assert!(flat.starts_with("20 % of the code of server\nflat: the last 3 seeds"), "{flat}");
    let rising = rows(shard(0, &[3]).chain(shard(1, &[])));
    assert!(rising.contains("still rising: the last 3 seeds reached 1 new"), "{rising}");
    assert_eq!(rows(shard(0, &[3])), "30 % of the code of server");
}

#[test]
fn a_sweep_that_begins_with_its_last_seed_is_flat_all_the_same() {
    let text = rows([run(16, &[1])].into_iter().chain((2..16).map(|seed| run(seed, &[]))));
    assert!(text.contains("flat: "), "{text}");
}

#[test]
fn feedback_is_credited_only_with_what_no_seed_has_reached() {
    let continuation = Some(Continuation { after_seed: 1, number: 1 });
    let text = rows([RunRecord { continuation, ..run(0, &[6, 7]) }, run(2, &[7])]);
    assert!(
        text.ends_with(
            "1 run continued an earlier one with other faults, and reached 1 new block or event"
        ),
        "{text}"
    );
}

#[test]
fn only_a_run_without_faults_shows_what_needs_them() {
    let lines = [("starts".to_owned(), 1), ("recovers <b>".to_owned(), 9)].into();
    let mut all = Reach::default();
    all.add(&RunReach { lines, ..reach(&[]) }, false);
    assert!(!all.section(&[]).contains("only after a fault"));
    all.add(&RunReach { is_control: true, ..RunReach::default() }, false);
    let page = all.section(&all.mapped_files());
    assert!(
        page.contains("only after a fault: 1</summary><ul><li>recovers &lt;b&gt;</li>"),
        "{page}"
    );
    assert!(page.contains("needs the same build at /absent/server"));
}
