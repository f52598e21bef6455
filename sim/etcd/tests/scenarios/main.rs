//! Tests that start the simulator: scenarios, saved plans, planted bugs and commands.
//!
//! The simulator is built on first use, so listing the tests builds nothing. `cargo ci all` selects slow tests by the
//! prefix of their name.

#![allow(
    clippy::disallowed_methods,
    reason = "this program is not simulated; it starts those that are"
)]

mod after_history;
mod any_rpc;
mod builds;
mod commands;
mod examined;
mod executables;
mod failure;
mod fuzz;
mod guide;
mod keys;
mod known;
mod manual;
mod recorded_workload;
mod regions;
mod saved_plans;
mod session;
mod shrunk;
#[path = "../simulated/mod.rs"]
mod simulated;
mod simulator;
mod why;
mod workspace;

use mettle_server::probe::NAMES;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use mettle_scenarios::planted::Bug;
use mettle_testing::Test;

use simulated::root;

fn main() -> ExitCode {
    if cfg!(madsim) {
        // These tests start the simulator as a child process, so they run only in the non-simulated build.
        return ExitCode::SUCCESS;
    }
    let slow = [scenarios(), planted(), searches()].into_iter().flatten().map(Test::slow);
    let mut listed: BTreeSet<&str> = include_str!("slow.txt").lines().collect();
    let others: Vec<Test> = others()
        .into_iter()
        .map(|it| if listed.remove(it.name()) { it.slow() } else { it })
        .collect();
    assert!(listed.is_empty(), "slow.txt names tests that do not exist: {listed:?}");
    mettle_testing::run(fuzz::tests().into_iter().chain(others).chain(slow).collect())
}

/// Returns the tests that every `cargo test` runs in addition to its search, unless `slow.txt` lists them.
fn others() -> Vec<Test> {
    let mut tests = vec![
        Test::new("build::has planted bugs", simulator::has_planted_bugs),
        Test::new("build::results record the build", builds::are_named),
        Test::new("build::a report of another run is refused", builds::another_run_is_refused),
        Test::new("commands::a killed run leaves no child", builds::a_killed_run_leaves_no_child),
        Test::new("commands::control characters stay text", builds::control_characters_stay_text),
        Test::new("commands::a system file is left to mettle", builds::a_system_file_is_refused),
        Test::new("commands::every documented command and flag is tested", manual::all_are_run),
        Test::new("commands::the scenario guide works", guide::first_scenario),
        Test::new("commands::a slow request is refused", simulator::refuses_a_slow_request),
        Test::new("commands::a fork keeps earlier events", why::fork_keeps_earlier_events),
        Test::new("commands::the epilogue and the drills are shown", after_history::are_shown),
        Test::new("keys::every key has a row", keys::all_have_a_row),
        Test::new("keys::input that never runs is unknown", keys::unrun_input_is_unknown),
        Test::new(
            "known::a listed bug passes, and another still fails",
            known::only_the_listed_bug_passes,
        ),
        Test::new(
            "known::merged shards keep their groups",
            known::merged_shards_keep_their_shrunk_groups,
        ),
        Test::new("known::a scenario chooses its RPC", known::the_rpc_is_recorded),
        Test::new("rpc::another result is no pass", any_rpc::another_result_is_no_pass),
        Test::new("rpc::a missing permission is noticed", any_rpc::a_missing_permission_is_noticed),
        Test::new("regions::a write takes one round trip", regions::writes_take_one_round_trip),
        Test::new("tape::a step can be removed", || {
            recorded_workload::without_one_step("smoke/basic-3", 1)
        }),
    ];
    tests.extend(examined::tests());
    tests.extend(executables::tests());
    tests.extend(failure::tests());
    for session in &commands::SESSIONS {
        tests.push(Test::new(format!("commands::{}", session.name), move || session.run()));
    }
    for path in [files("regressions", "json"), files("faults", "json")].concat() {
        let name = format!("plan::{}", name_of(&path));
        tests.push(Test::new(name, move || saved_plans::passes(&path)));
    }
    for (scenario, seed) in
        [("smoke/basic-3", 1), ("traffic/drawn", 2), ("traffic/racing", 1), ("swarm/everything", 3)]
    {
        let name = format!("tape::{scenario} replays from its recorded workload");
        tests.push(Test::new(name, move || recorded_workload::replays(scenario, seed)));
    }
    for (kind, pacing) in [("closed", "pace = '200ms'"), ("open", "rate = 5")] {
        let name = format!("tape::a panic replays with {kind}-loop clients");
        tests.push(Test::new(name, move || recorded_workload::replays_a_panic(kind, pacing)));
    }
    tests
}

/// Returns one test per shipped scenario, which runs all its seeds, and the test of all keys.
fn scenarios() -> Vec<Test> {
    let keys = Test::new("scenario::every key takes effect", keys::all_take_effect);
    shipped().into_iter().map(test_of).chain([keys]).collect()
}

/// Returns the tests that planted bugs are caught by their saved plans, scenarios and reference scenarios.
fn planted() -> Vec<Test> {
    let mut tests = vec![
        Test::new("planted::saved plans catch their bugs", saved_plans::of_planted_bugs),
        // Bugs that only the swarm catches take hours, so they are left to `cargo sim planted`.
        Test::new("planted::scenarios catch their bugs", || {
            let own = Bug::all().filter(|bug| bug.has_own_scenario());
            simulator::planted(&own.map(Bug::name).collect::<Vec<_>>())
        }),
    ];
    for path in files("planted/reference", "toml") {
        let name = format!("planted::{}", name_of(&path));
        tests.push(Test::new(name, move || saved_plans::reference(&path)));
    }
    tests
}

/// Returns the tests of the slow search commands: `shrink`, `why` and `--renew`.
fn searches() -> Vec<Test> {
    let mut tests = vec![
        Test::new("search::the example of README works", guide::first_failure),
        Test::new("search::a shrunk run is minimal", shrunk::is_needed),
        Test::new("search::a failure after the traffic shrinks", || {
            after_history::shrinks("S76", "shrunk       to 0 faults", "progress_request")
        }),
        Test::new("search::stale plans are renewed", saved_plans::are_renewed),
    ];
    for session in &commands::SEARCHES {
        tests.push(Test::new(format!("search::{}", session.name), move || session.run()));
    }
    for (bug, checker) in why::KNOWN {
        let name = format!("search::why finds the cause of {bug}");
        tests.push(Test::new(name, move || why::names_the_instant(bug, checker)));
    }
    tests
}

/// Returns the paths of the shipped scenarios.
fn shipped() -> Vec<PathBuf> {
    ["smoke", "traffic", "faults", "crashes", "swarm", "planted"]
        .into_iter()
        .flat_map(|folder| files(folder, "toml"))
        .collect()
}

/// Returns the sorted paths of the files with this extension in a directory under `scenarios/`.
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

/// Returns a file's path relative to `scenarios/`, without its extension.
fn name_of(path: &Path) -> String {
    let name = path.strip_prefix(root().join("scenarios")).unwrap_or(path).with_extension("");
    name.to_string_lossy().into_owned()
}

/// Builds the test that a scenario passes with all its seeds. The first seed runs twice, to check determinism.
fn test_of(path: PathBuf) -> Test {
    let name = format!("scenario::{}", name_of(&path));
    let run = move || {
        let scenario = mettle_scenarios::load(&path, NAMES).map_err(|error| error.to_string())?;
        let mut seeds = scenario.seeds.iter();
        simulator::run_twice(&path, *seeds.next().ok_or("no seeds")?)?;
        seeds.try_for_each(|seed| simulator::run(&path, *seed))
    };
    Test::new(name, run)
}
