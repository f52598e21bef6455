//! Enables each sabotage (a deliberate bug in the simulator itself), one at a time, and checks that it is detected.
//!
//! The detectors know nothing about sabotages. Each sabotage is detected by one of these:
//!
//! - a small sweep, which no longer passes;
//! - that sweep's expected coverage counters, one of which drops to zero;
//! - a unit test of the simulator;
//! - `cargo sim same`, for the leaks, which are sources of nondeterminism.
//!
//! With no sabotage enabled, the same sweeps must pass and have all their expected coverage.

#![allow(
    clippy::disallowed_methods,
    reason = "this program is not simulated; it starts those that are"
)]

#[path = "../simulated/mod.rs"]
mod simulated;
mod sweeps;
mod unit_tests;

use std::process::{Command, ExitCode};

use mettle_cluster::sabotage::{NAMES, VARIABLE};
use mettle_testing::{Failed, Test};

use simulated::{describe, output, simulator};
use sweeps::{CUT, POWER, QUIET, SweepSpec};

fn main() -> ExitCode {
    if cfg!(madsim) {
        // These tests start the simulator as a child process, so they run only in the non-simulated build.
        return ExitCode::SUCCESS;
    }
    let clean = [QUIET, CUT, POWER].map(|story| {
        Test::new(format!("{} passes without sabotage", story.file), move || passes(&story))
    });
    let same =
        Test::new("runs are deterministic without sabotage", || match difference(None, 0)? {
            None => Ok(()),
            Some(difference) => Err(Failed::from(difference)),
        });
    let sabotages = (1..).zip(NAMES).map(|(seed, name)| {
        let noticed = move || detector_of(name).notices(name, seed);
        Test::new(format!("sabotaged::{name}"), noticed).slow()
    });
    mettle_testing::run(clean.into_iter().chain([same]).chain(sabotages).collect())
}

/// The detector that must catch a sabotage.
enum Detector {
    /// A sweep of this scenario, whose failure must contain this text.
    Sweep(SweepSpec, &'static str),
    /// The unit tests whose names contain this text.
    Test(&'static str),
    /// `cargo sim same`.
    Same,
    /// The sabotage breaks `cargo sim same` itself, so this source of nondeterminism must go undetected.
    Leak(&'static str),
    /// The sabotage disables this check, which must leave the events of a run unchanged.
    Passive(&'static str),
}

/// Returns a sabotage's detector. Panics for an unlisted name, so that no sabotage goes untested.
fn detector_of(name: &str) -> Detector {
    use Detector::{Leak, Same, Sweep, Test};
    match name {
        "refusals are recorded as unknown" => Sweep(QUIET, "service.answered"),
        "times are blurred by a millisecond" => Sweep(QUIET, "assumptions"),
        "answers lose their header" => Sweep(QUIET, "the check header had nothing to examine"),
        "watchers are not told what was compacted" => Sweep(QUIET, "watch.canceled"),
        "the quiet time is not recorded" | "watchers leave when the traffic ends" => {
            Sweep(QUIET, "the check watch.live had nothing to examine")
        }
        "no transaction in a transaction" => Sweep(QUIET, "missing: op txn in txn"),
        "clients have the usual mix" => Sweep(QUIET, "malformed_refused"),
        "the service is not judged" => Sweep(QUIET, "missing: service.answered"),
        "no fact is heard" => Sweep(CUT, "the check raft.one_leader had nothing to examine"),
        "no last look at the disks" => {
            Sweep(POWER, "the check wal.committed_survive had nothing to examine")
        }
        "no copy is opened" => {
            Detector::Passive("observe.a_member_would_resume_after_a_power_loss")
        }
        "isolation cuts one direction" => Sweep(CUT, "missing: fault isolate bytes_held_down"),
        "a power loss keeps nothing" => Sweep(POWER, "missing: fault power_loss sectors_kept"),
        "no sector is torn" => Sweep(POWER, "missing: fault power_loss sectors_torn"),
        "a cut loses no acknowledgement" => {
            Test("net::tests::a_cut_takes_the_acknowledgements_of_what_is_on_its_way")
        }
        "a sync takes effect at once" => Test("disk::tests::examples::"),
        "every member has served again" => {
            Test("ledger::tests::an_effect_may_turn_out_when_the_run_is_over")
        }
        "every end is explained" => Test(
            "cluster::tests::a_member_that_ends_by_itself_starts_again_and_its_end_needs_a_fault_\
             to_explain_it",
        ),
        "hashes never contradict" => {
            Test("converge::hashes::tests::hashes_differ_only_when_both_are_equally_compacted")
        }
        "broken guarantees are left out" => {
            Test("::tests::what_is_broken_comes_first_and_too_little_last")
        }
        "both surroundings are alike" => Leak("leak: environment"),
        leak if leak.starts_with("leak: ") => Same,
        other => panic!("no detector is listed for the sabotage `{other}`"),
    }
}

impl Detector {
    /// Enables the sabotage and checks that it is detected. Distinct seeds keep the reports of parallel tests apart.
    fn notices(&self, name: &str, seed: u64) -> Result<(), Failed> {
        match self {
            Detector::Sweep(story, words) => match complaint(story, Some(name))? {
                Some(complaint) if complaint.contains(words) => Ok(()),
                Some(other) => Err(Failed::from(format!("expected `{words}` in: {other}"))),
                None => Err(Failed::from("the sweep passed with all its expected coverage")),
            },
            Detector::Passive(check) => changes_no_event(name, check),
            Detector::Test(test) => unit_tests::notice(test, name),
            Detector::Same => match difference(Some(name), seed)? {
                Some(report) if report.contains("first difference: trace.ndjson line") => Ok(()),
                Some(other) => {
                    Err(Failed::from(format!("no differing event is reported: {other}")))
                }
                None => Err(Failed::from("the two runs are identical")),
            },
            Detector::Leak(leak) => match difference(Some(&format!("{name},{leak}")), seed)? {
                None => Ok(()),
                Some(report) => Err(Failed::from(format!("`{leak}` is still caught: {report}"))),
            },
        }
    }
}

/// Checks that a scenario passes with all its expected coverage when no sabotage is enabled.
fn passes(story: &SweepSpec) -> Result<(), Failed> {
    match complaint(story, None)? {
        None => Ok(()),
        Some(complaint) => Err(Failed::from(complaint)),
    }
}

/// Sweeps a scenario and returns its failures and missing coverage, if there are any.
fn complaint(story: &SweepSpec, sabotage: Option<&str>) -> Result<Option<String>, Failed> {
    let mut sweep = Command::new(simulator()?);
    sweep.arg("sweep").arg(story.path()).args(["--seeds", story.seeds, "--jobs", "1", "--json"]);
    sweep.args(["--keep-going", "--shrink-seconds", "0"]);
    let output = output(sweep.env(VARIABLE, sabotage.unwrap_or_default()))?;
    let summary: serde_json::Value = serde_json::from_slice(&output.stdout)
        .map_err(|error| format!("{error} in the JSON output of {}", describe(&sweep, &output)))?;
    let missing = story.missing(&summary).map(|fact| format!("missing: {fact}\n"));
    let complaint: String = missing.collect();
    if output.status.success() {
        return Ok((!complaint.is_empty()).then_some(complaint));
    }
    Ok(Some(format!("{}\n{complaint}", summary["failures"])))
}

/// Checks that swarm runs have the same events with `check`, and with the sabotage that disables it.
fn changes_no_event(sabotage: &str, check: &str) -> Result<(), Failed> {
    for scenario in ["swarm/everything", "swarm/damage", "swarm/leases", "swarm/versions"] {
        let verdict = |sabotage: &str| -> Result<serde_json::Value, Failed> {
            let mut run = Command::new(simulator()?);
            let report = simulated::target().join("tmp/passive-check");
            run.args(["run", scenario, "--seed", "1", "--report-dir"]).arg(&report);
            simulated::succeeds(run.env(VARIABLE, sabotage))?;
            Ok(serde_json::from_slice(&std::fs::read(report.join("verdict.json"))?)?)
        };
        let (with, without) = (verdict("")?, verdict(sabotage)?);
        if with["examined"][check].is_null() || !without["examined"][check].is_null() {
            return Err(
                format!("{check} must run in {scenario}, but only without the sabotage").into()
            );
        }
        if ["trace_hash", "probes"].iter().any(|key| with[key] != without[key]) {
            return Err(format!("{check} changes the events of {scenario}").into());
        }
    }
    Ok(())
}

/// Runs `same` on the shortest scenario. Returns its output if the two runs differ.
fn difference(sabotage: Option<&str>, seed: u64) -> Result<Option<String>, Failed> {
    let mut same = Command::new(simulator()?);
    same.args(["same", "sim/etcd/tests/sabotages/alone.toml", "--seed", &seed.to_string()]);
    let output = output(same.env(VARIABLE, sabotage.unwrap_or_default()))?;
    Ok((!output.status.success()).then(|| describe(&same, &output)))
}
