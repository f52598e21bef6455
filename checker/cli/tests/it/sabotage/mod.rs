//! Mutation tests: each row alters a legal history in one way, and names the check that must detect it.
//! Rows J1 to J20 reproduce anomalies that were found in real systems.

mod case;
mod guard;
mod key_space;
mod leases;
mod watch;
mod words;
use std::collections::BTreeMap;

use case::{Case, Row, watched_after_a_compaction};
use mettle_checker::history::*;
use mettle_checker::{CHECKERS, Options, Verdict, check};

/// Returns all rows, each with the number of leases in its histories.
fn rows() -> impl Iterator<Item = (&'static Row, u64)> {
    let without = key_space::ROWS.iter().chain(watch::ROWS).map(|row| (row, 0));
    without.chain(leases::ROWS.iter().map(|row| (row, 6)))
}

/// Each mutation is detected by its expected check, and each check detects a history that passes all other checks.
#[test(slow)]
fn every_checker_is_needed() {
    let mut alone: BTreeMap<&str, usize> = BTreeMap::new();
    let mut wrong = Vec::new();
    for (row, leases) in rows() {
        match row.run(leases) {
            Ok(ran) => *alone.entry(row.checker).or_default() += ran.alone,
            Err(what) => wrong.push(what),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    for checker in CHECKERS {
        let histories = alone.get(checker).copied().unwrap_or(0);
        assert!(histories > 0, "no mutation is detected by {checker} alone");
    }
    let names: std::collections::BTreeSet<&str> = rows().map(|(row, _)| row.name).collect();
    assert_eq!(names.len(), rows().count(), "row names must be unique");
    let others = names.iter().filter(|name| !name.starts_with('J')).count();
    assert!(others >= 20, "only {others} rows besides J1 to J20");
}

/// After a restart, a member may lag behind a compaction that it acknowledged. It is legal for it to serve a watch from
/// an older revision, provided that it delivers every event.
#[test]
fn member_behind_a_compaction_serves_compacted_revisions() {
    let mut tried = 0;
    for seed in 0..100 {
        let mut case = Case::new(seed);
        let Some(answered) = watched_after_a_compaction(&mut case) else { continue };
        case.created().header.revision = answered;
        tried += 1;
        let history = History { origin: Origin::default(), records: case.records };
        assert_eq!(check(&history, &Options::default()).verdict, Verdict::Legal, "seed {seed}");
    }
    assert!(tried > 20, "only {tried} histories had a compaction and a watcher from the start");
}

/// A serializable read may return an older revision than its client has seen, if it uses a new connection.
#[test]
fn reconnected_client_may_see_an_older_store() {
    let mut tried = 0;
    for seed in 0..100 {
        let mut case = Case::new(seed);
        if key_space::back(&mut case, true).is_none() {
            continue;
        }
        tried += 1;
        let history = History { origin: Origin::default(), records: case.records };
        assert_eq!(check(&history, &Options::default()).verdict, Verdict::Legal, "seed {seed}");
    }
    assert!(tried > 20, "only {tried} histories had a serializable read to mutate");
}
