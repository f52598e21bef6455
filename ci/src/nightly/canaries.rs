//! Canaries: planted bugs that a nightly run must catch, to show that the checks still detect bugs.

use std::path::Path;

use mettle_scenarios::planted::Bug;
use serde::Deserialize;

use super::record::Canary;
use super::sample::{Sampler, shuffle};
use super::steps;

/// The run starts with this many bugs that have a dedicated scenario. Each takes a second or two.
const DEDICATED_FIRST: usize = 8;

/// The canaries' fraction of the time limit.
const SHARE: f64 = 0.1;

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
pub(super) fn run(root: &Path, sampler: &mut Sampler<'_>) -> Vec<Canary> {
    sampler.in_order("canaries", &candidates(&sampler.seed), 1, SHARE, |bugs| {
        run_canary(root, bugs[0])
    })
}

/// Returns the candidate bugs in running order, shuffled by `seed`.
fn candidates(seed: &str) -> Vec<Bug> {
    let is_candidate = |bug: &Bug| bug.has_own_scenario() || QUICK.contains(&bug.name());
    let (mut own, mut quick): (Vec<Bug>, Vec<Bug>) =
        Bug::all().filter(is_candidate).partition(|bug| bug.has_own_scenario());
    shuffle(&mut own, seed, |bug| bug.name());
    shuffle(&mut quick, seed, |bug| bug.name());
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

    const MIN_CANARIES: usize = 10;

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
