//! `cargo ci all`: every check, in named parts.
#![allow(clippy::print_stderr, reason = "command-line output")]

use std::path::Path;

use anstream::eprintln;
use clap::ValueEnum;

use crate::{
    benchmark, cargo, determinism, dist, executables, findings, fresh_seeds, install, manual,
    pages, python, stored_plans, systems, tidy, tools, upgrade,
};

/// A part of `cargo ci all`. The parts run in the order declared here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Part {
    /// rustfmt, tidy, clippy, ruff and mypy
    Lint,
    /// `cargo test`
    Test,
    /// cargo-deny: bans, licences and sources
    Deny,
    /// The fuzz targets compile
    FuzzTargets,
    /// Slow unit tests, and the long tests with real processes
    Slow,
    /// Model checking, the generated code, one iteration of the microbenchmarks, and clippy on what `cargo test` does not compile
    Extras,
    /// The differential tests against etcd, repeated with etcd 3.5
    Etcd,
    /// A rolling upgrade from each release under load, and a rollback
    Upgrade,
    /// Each release's regression plans pass as it stored them, and its other plans and scenarios load
    Plans,
    /// Unit tests in the simulated build
    UnitSim,
    /// Every shipped scenario with all its seeds
    Scenarios,
    /// Every shipped scenario gives the same run twice, in different process environments
    Same,
    /// Both build profiles of the simulator give the same event hashes
    Profiles,
    /// Planted bugs are caught by their saved plans and their scenarios
    Planted,
    /// Deliberate bugs in the simulator itself are detected
    Sabotages,
    /// The `shrink` and `why` commands, and the renewal of saved plans
    Search,
    /// Known bugs of etcd by release, and the production mettled, as executables in the simulator
    Executables,
    /// The crates that use the simulator as a library
    Example,
    /// The examples of real servers, each with a safe and an unsafe setting
    Systems,
    /// The findings in other servers still show
    Findings,
    /// Small programs with one classic bug each are caught, and their corrected twins pass
    Bugs,
    /// The binaries install from git and from the packaged crates, and work in an empty directory
    Install,
    /// The archive of `cargo ci dist` works in an empty directory, without Rust
    Dist,
    /// The console examples of the manual
    Manual,
    /// The examples of the last release's manual work with the current code
    Promise,
    /// Each kind of HTML page works in Chromium, at full and at half width
    Pages,
    /// The swarm (random-fault) scenarios, with new seeds
    Swarm,
}

/// Name prefixes of the slow simulator tests that have their own `Part`, and that `Part::Slow` therefore skips.
const GROUPS: [&str; 4] = ["scenario::", "planted::", "search::", "sabotaged::"];

impl Part {
    /// Returns the part's name on the command line.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().expect("no part is hidden").get_name().to_owned()
    }

    /// Runs the part. Returns whether it passed.
    pub(crate) fn run(self, root: &Path) -> bool {
        let [scenarios, planted, search, _] = GROUPS;
        let group = |name| cargo::slow_tests(root, &["--test", "scenarios"], &[name]);
        match self {
            Part::Lint => lint(root),
            Part::Test => cargo::run(root, "test", &["test"]),
            Part::Deny => tools::deny(root),
            Part::FuzzTargets => ["checker/fuzz/Cargo.toml", "server/fuzz/Cargo.toml"]
                .iter()
                .all(|manifest| cargo::fuzz_targets(root, manifest)),
            Part::Slow => {
                cargo::slow_tests(
                    root,
                    &["--tests"],
                    GROUPS.map(|it| ["--skip", it]).as_flattened(),
                ) & cargo::slow_tests(root, &["--test", "conversion"], &[])
            }
            Part::Extras => cargo::extras(root),
            Part::Etcd => tools::with_etcd_3_5(root),
            Part::Upgrade => upgrade::check(root),
            Part::Plans => stored_plans::check(root),
            Part::UnitSim => cargo::simulated_unit_tests(root),
            Part::Scenarios => group(scenarios),
            Part::Same => determinism::same(root),
            Part::Profiles => determinism::profiles(root),
            Part::Planted => group(planted),
            Part::Sabotages => cargo::slow_tests(root, &["--test", "sabotages"], &[]),
            Part::Search => group(search),
            Part::Executables => executables::check(root),
            Part::Example => cargo::example(root),
            Part::Systems => systems::check(root),
            Part::Findings => findings::check(root),
            Part::Bugs => benchmark::check(root),
            Part::Install => install::check(root),
            Part::Dist => crate::reported(dist::check(root)),
            Part::Manual => manual::check(root),
            Part::Promise => manual::promise::check(root),
            Part::Pages => pages::check(root),
            Part::Swarm => fresh_seeds::sweep(root, fresh_seeds::FEW),
        }
    }
}

/// Runs the linters. Clippy takes minutes and would bury the other findings, so it runs only if the fast checks pass.
fn lint(root: &Path) -> bool {
    let format = cargo::run(root, "rustfmt", &["fmt", "--all", "--check"]);
    [format, tidy::run(root), python::lint(root)] == [true; 3] && cargo::clippy(root)
}

/// Runs the named parts, or all if none is named, and prints how long each took. A failure does not stop the others.
#[allow(clippy::disallowed_methods, reason = "it reports real time")]
pub(crate) fn run(root: &Path, named: &[Part]) -> bool {
    let is_chosen = |part: &&Part| named.is_empty() || named.contains(part);
    let mut results = Vec::new();
    for part in Part::value_variants().iter().filter(is_chosen) {
        eprintln!("ci: part {}", part.name());
        let start = std::time::Instant::now();
        results.push((part.name(), part.run(root), start.elapsed().as_secs()));
    }
    for (name, passed, seconds) in &results {
        eprintln!("ci: {name:<12} {:<6} {seconds:>5} s", if *passed { "ok" } else { "FAILED" });
    }
    results.iter().all(|(_, passed, _)| *passed)
}
