//! Tests of failure grouping and of the report limits.

use super::*;

/// Returns a run that ended with a harness error.
fn failed(seed: u64, reason: &str, fault: &str) -> RunRecord {
    let repro = format!("cargo sim run x --seed {seed}");
    RunRecord {
        faults: vec![fault.to_owned()],
        report: Some(format!("reports/{seed}")),
        ..RunRecord::new("test/x", seed, Outcome::Error(reason.to_owned()), repro)
    }
}

#[test]
fn each_bucket_keeps_one_report() {
    let mut buckets = Buckets::default();
    let mut add = |ended: RunRecord| {
        let Placement { is_first, spare } = buckets.add(&ended);
        (is_first, spare)
    };
    let spare = |seed: u64| Some(format!("reports/{seed}"));
    assert_eq!(add(failed(5, "stuck: no event in 10 s", "kill")), (true, None));
    assert_eq!(add(failed(9, "stuck: no event in 17 s", "kill")), (false, spare(9)));
    // A lower seed replaces the example, even if it finishes later.
    assert_eq!(add(failed(4, "stuck: no event in 10 s", "kill")), (true, spare(5)));
    assert_eq!(add(failed(6, "stuck: no event in 10 s", "pause")), (true, None));
    assert_eq!(add(failed(7, "cannot read the plan", "kill")), (true, None));
    let reports = buckets.failures().iter().map(|failure| failure.report.is_some());
    assert_eq!(reports.collect::<Vec<_>>(), [false, false, true, true, true]);
    let groups = buckets.groups();
    assert_eq!(groups.iter().map(|group| group.count).collect::<Vec<_>>(), [3, 1, 1]);
    let text = views(&groups, "mettle")[0].to_string();
    assert_eq!(
        text,
        "ERROR  test/x  seed 4\n  stuck: no event in 10 s\n\n  next         cargo sim run x --seed 4"
    );
    let object = serde_json::to_value(&groups[0]).unwrap();
    assert_eq!((&object["checker"], &object["first"]["seed"]), (&"harness".into(), &4.into()));
}

#[test]
fn three_buckets_per_message_keep_a_report() {
    let mut buckets = Buckets::default();
    let mut add = |seed: u64, reason: &str, fault: &str| buckets.add(&failed(seed, reason, fault));
    for (seed, fault) in [(5, "kill"), (6, "pause"), (7, "partition")] {
        assert_eq!(add(seed, "stuck", fault).spare, None);
    }
    let without = |seed: u64| Placement { is_first: true, spare: Some(format!("reports/{seed}")) };
    assert_eq!(add(8, "stuck", "wipe"), without(8));
    assert_eq!(add(2, "stuck", "wipe"), without(2), "a lower seed gets no slot");
    assert_eq!(add(3, "stuck", "kill"), without(5), "a bucket keeps its slot");
    assert_eq!(add(9, "lost", "wipe").spare, None, "another message has its own slots");
    assert_eq!(buckets.groups().len(), 5);
}

#[test]
fn a_sweep_keeps_sixty_reports_and_counts_the_rest() {
    let mut buckets = Buckets::default();
    for seed in 1..=62 {
        buckets.add(&failed(seed, &"x".repeat(seed as usize), "kill"));
    }
    let mut groups = buckets.groups();
    assert_eq!(unreported(&groups), None, "no command writes the report of an error");
    for group in &mut groups {
        group.first.verdict = "broken";
    }
    assert_eq!(groups.iter().filter_map(Group::to_shrink).count(), 60);
    let line = unreported(&groups).unwrap();
    assert!(line.starts_with("no report for 2 failure groups:"), "{line}");
}
