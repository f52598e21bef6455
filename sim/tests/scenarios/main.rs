//! Every shipped scenario as a test of its own, and the simulated crates' own tests as one more.
//!
//! The simulator is built on first need, into `target/sim`, so that listing tests builds nothing. Each seed
//! runs in a process of its own. What is run and judged is the same program as `cargo sim`.

#![allow(
    clippy::disallowed_methods,
    reason = "this program is not simulated; it starts those that are"
)]

mod commands;
mod guide;
mod kept;
mod named;
mod session;
mod shrunk;
#[path = "../simulated/mod.rs"]
mod simulated;
mod simulator;
mod tape;
mod why;
mod workspace;

use mettle_server::probe::NAMES;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};
use mettle_scenarios::planted::Bug;

use simulated::root;

fn main() -> ExitCode {
    if cfg!(madsim) {
        // The build that is simulated has nothing to start from here.
        return ExitCode::SUCCESS;
    }
    let arguments = Arguments::from_args();
    let mut trials: Vec<Trial> = shipped().into_iter().map(trial_of).collect();
    for path in files("regressions", "json") {
        trials.push(Trial::test(name_of(&path), move || kept::plan(&path)));
    }
    for (scenario, seed) in [("smoke/basic-3", 1), ("traffic/drawn", 2), ("swarm/everything", 3)] {
        let name = format!("{scenario} is told again by its tape");
        trials.push(Trial::test(name, move || tape::retold(scenario, seed)));
    }
    trials.push(Trial::test("a step can be taken from a tape", || {
        tape::a_step_less("smoke/basic-3", 1)
    }));
    // Those that share the swarm take too long for every day: `cargo sim planted` has them all.
    trials.push(Trial::test("planted bugs are caught", || {
        let own = Bug::all().filter(|bug| bug.has_own_scenario());
        simulator::planted(&own.map(Bug::name).collect::<Vec<_>>())
    }));
    trials.push(Trial::test("the first failure of README can be looked at", guide::first_failure));
    trials.push(Trial::test("the first scenario of its guide runs", guide::first_scenario));
    for session in &commands::SESSIONS {
        trials.push(Trial::test(format!("commands: {}", session.name), move || session.run()));
    }
    trials.push(Trial::test("commands: all that README names is run", named::all_are_run));
    trials.push(Trial::test("what is left of a shrunk run is needed", shrunk::is_needed));
    for (bug, checker) in why::KNOWN {
        let name = format!("why names the instant of {bug}");
        trials.push(Trial::test(name, move || why::names_the_instant(bug, checker)));
    }
    for path in files("planted/by-hand", "toml") {
        trials.push(Trial::test(name_of(&path), move || kept::by_hand(&path)));
    }
    trials.push(Trial::test("kept plans of planted bugs catch them", kept::of_planted_bugs));
    trials.push(Trial::test("a slow request is refused", simulator::refuses_a_slow_request));
    trials.push(Trial::test("a fork leaves the past as it was", why::the_past_stays));
    trials.push(Trial::test("own tests in the simulated world", simulator::own_tests));
    libtest_mimic::run(&arguments, trials).exit_code()
}

/// Scenario files that ship, sorted.
fn shipped() -> Vec<PathBuf> {
    ["smoke", "traffic", "faults", "swarm", "planted"]
        .into_iter()
        .flat_map(|folder| files(folder, "toml"))
        .collect()
}

/// The files of a folder of scenarios with this ending, sorted.
fn files(folder: &str, ending: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(root().join("scenarios").join(folder));
    let mut paths: Vec<PathBuf> = entries
        .into_iter()
        .flatten()
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.extension().is_some_and(|found| found == ending))
        .collect();
    paths.sort();
    paths
}

/// The name of a test: folder and file without ending.
fn name_of(path: &Path) -> String {
    let name = path.strip_prefix(root().join("scenarios")).unwrap_or(path).with_extension("");
    name.to_string_lossy().into_owned()
}

/// A scenario's seeds with the clean server, the first of them twice: both must be the same run.
fn trial_of(path: PathBuf) -> Trial {
    let name = name_of(&path);
    let run = move || {
        let scenario = mettle_scenarios::load(&path, NAMES).map_err(|error| error.to_string())?;
        let mut seeds = scenario.seeds.iter();
        simulator::run_twice(&path, *seeds.next().ok_or("no seeds")?)?;
        seeds.try_for_each(|seed| simulator::run(&path, *seed))
    };
    Trial::test(name, run)
}
