//! Planted bugs that a night must catch: proof that the judge still sees.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;

use mettle_scenarios::planted::Bug;
use serde::Deserialize;

use super::clock::Clock;
use super::record::Canary;
use super::{screen, steps};

/// How many each night has at least.
const LEAST: usize = 10;

/// How many of the first ones have a scenario of their own, which takes a second or two.
const OWN: usize = 8;

/// More follow while less than this share of the night is over.
const SHARE: f64 = 0.25;

/// Bugs without a scenario of their own that one or two seeds of the swarm catch.
const QUICK: [&str; 11] =
    ["C18", "M13", "M14", "M15", "M16", "M18", "M19", "M20", "M21", "M28", "M29"];

/// Where to give up on a quick one.
const QUICK_SEEDS: &str = "20";

/// What `cargo sim planted BUG --json` prints.
#[derive(Deserialize)]
struct Hunted {
    bugs: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    caught: bool,
    checker: Option<String>,
    seeds: u64,
    complaint: Option<String>,
}

/// Wakes the canaries of a night one by one.
pub(super) fn run(root: &Path, seed: &str, clock: &Clock) -> Vec<Canary> {
    let mut canaries = Vec::new();
    for bug in drawn(seed) {
        if canaries.len() >= LEAST && clock.share() > SHARE {
            break;
        }
        screen::progress(&format!("planted bugs: {} done, now {bug}", canaries.len()));
        canaries.push(wake(root, bug));
    }
    canaries
}

/// The bugs that may be canaries, in the order in which a night takes them.
fn drawn(seed: &str) -> Vec<Bug> {
    let may = |bug: &Bug| bug.has_own_scenario() || QUICK.contains(&bug.name());
    let (mut own, mut quick): (Vec<Bug>, Vec<Bug>) =
        Bug::all().filter(may).partition(|bug| bug.has_own_scenario());
    let lot = |bug: &Bug| {
        let mut hasher = DefaultHasher::new();
        (seed, bug.name()).hash(&mut hasher);
        hasher.finish()
    };
    own.sort_by_key(lot);
    quick.sort_by_key(lot);
    let rest = own.split_off(OWN.min(own.len()));
    own.into_iter().chain(quick).chain(rest).collect()
}

fn wake(root: &Path, bug: Bug) -> Canary {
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
    match steps::sim::<Hunted>(root, &words) {
        Ok(Hunted { bugs }) => {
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
        let names: Vec<String> = drawn("1").into_iter().map(|bug| bug.to_string()).collect();
        assert!(QUICK.iter().all(|quick| names.iter().any(|name| name == quick)), "{names:?}");
        assert!(names.len() >= LEAST);
    }

    #[test]
    fn the_seed_draws_both_kinds() {
        let names = |seed| -> Vec<String> {
            let first = drawn(seed).into_iter().take(LEAST);
            first.map(|bug| bug.to_string()).collect()
        };
        assert_eq!(names("1"), names("1"));
        assert_ne!(names("1"), names("2"));
        let own = drawn("1").iter().take(LEAST).filter(|it| it.has_own_scenario()).count();
        assert_eq!(own, OWN);
    }
}
