//! Canaries: planted bugs that a nightly run must catch, to show that the checks still detect bugs.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;

use mettle_scenarios::planted::Bug;
use mettle_sweep::Limits;
use serde::Deserialize;

use super::record::Canary;
use super::{steps, terminal};

/// The minimum number of canaries in a nightly run.
const MIN_CANARIES: usize = 10;

/// The run starts with this many bugs that have a dedicated scenario. Each takes a second or two.
const DEDICATED_FIRST: usize = 8;

/// Canaries beyond the minimum run only until this fraction of the time limit has elapsed.
const TIME_FRACTION: f64 = 0.25;

/// Bugs that have no dedicated scenario, but that the swarm catches within a few seeds.
const QUICK: [&str; 11] =
    ["C18", "M13", "M14", "M15", "M16", "M18", "M19", "M20", "M21", "M28", "M29"];

/// The maximum number of seeds to try for a bug in `QUICK`.
const QUICK_SEEDS: &str = "100";

/// The fields of `cargo sim planted BUG --json` that a nightly run uses.
#[derive(Deserialize)]
struct SearchResult {
    bugs: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    caught: bool,
    checker: Option<String>,
    seeds: u64,
    complaint: Option<String>,
}

/// Runs the canaries one at a time.
pub(super) fn run(root: &Path, seed: &str, limits: &Limits) -> Vec<Canary> {
    let mut canaries = Vec::new();
    for bug in candidates(seed) {
        if canaries.len() >= MIN_CANARIES && limits.is_past(TIME_FRACTION) {
            break;
        }
        terminal::progress(&format!("planted bugs: {} done, now {bug}", canaries.len()));
        canaries.push(run_canary(root, bug));
    }
    canaries
}

/// Returns the candidate bugs in running order, shuffled by `seed`.
fn candidates(seed: &str) -> Vec<Bug> {
    let is_candidate = |bug: &Bug| bug.has_own_scenario() || QUICK.contains(&bug.name());
    let (mut own, mut quick): (Vec<Bug>, Vec<Bug>) =
        Bug::all().filter(is_candidate).partition(|bug| bug.has_own_scenario());
    let shuffle_key = |bug: &Bug| {
        let mut hasher = DefaultHasher::new();
        (seed, bug.name()).hash(&mut hasher);
        hasher.finish()
    };
    own.sort_by_key(shuffle_key);
    quick.sort_by_key(shuffle_key);
    let rest = own.split_off(DEDICATED_FIRST.min(own.len()));
    own.into_iter().chain(quick).chain(rest).collect()
}

fn run_canary(root: &Path, bug: Bug) -> Canary {
    let mut words = vec!["planted", bug.name(), "--without-clean"];
    if !bug.has_own_scenario() {
        words.extend(["--max-seeds", QUICK_SEEDS]);
    }
    let mut canary = Canary {
        bug: bug.name().to_owned(),
        wrong: bug.wrong().to_owned(),
        scenario: bug.scenario().to_owned(),
        repro: format!("cargo sim {}", words.join(" ")),
        ..Canary::default()
    };
    match steps::sim::<SearchResult>(root, &words) {
        Ok(SearchResult { bugs }) => {
            for Row { caught, checker, seeds, complaint } in bugs {
                (canary.caught, canary.checker) =
                    (caught, checker.map(|it| mettle_scenarios::checks::id(&it).to_owned()));
                (canary.seeds, canary.complaint) = (seeds, complaint);
            }
        }
        Err(error) => canary.complaint = Some(error),
    }
    canary
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quick_bugs_are_in_the_table_and_have_no_scenario() {
        let names: Vec<String> = candidates("1").into_iter().map(|bug| bug.to_string()).collect();
        assert!(QUICK.iter().all(|quick| names.iter().any(|name| name == quick)), "{names:?}");
        assert!(names.len() >= MIN_CANARIES);
    }

    #[test]
    fn the_seed_draws_both_kinds() {
        let names = |seed| -> Vec<String> {
            let first = candidates(seed).into_iter().take(MIN_CANARIES);
            first.map(|bug| bug.to_string()).collect()
        };
        assert_eq!(names("1"), names("1"));
        assert_ne!(names("1"), names("2"));
        let own =
            candidates("1").iter().take(MIN_CANARIES).filter(|it| it.has_own_scenario()).count();
        assert_eq!(own, DEDICATED_FIRST);
    }
}
