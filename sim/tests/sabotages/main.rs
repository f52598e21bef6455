//! Wakes every sabotage of the simulator, one at a time, and demands that somebody notices.
//!
//! Who notices is not told of sabotages. It is one of these:
//!
//! - a small sweep, whose verdict is no pass any more;
//! - the golden facts of that sweep: what such a run has always looked at, met and done;
//! - a unit test of the simulator;
//! - `cargo sim same`, for the leaks: sources of chance that a run must not have.
//!
//! Beside them, the same sweeps have to pass and have all their facts while every sabotage sleeps.

#![allow(
    clippy::disallowed_methods,
    reason = "this program is not simulated; it starts those that are"
)]

#[path = "../simulated/mod.rs"]
mod simulated;
mod story;
mod unit_tests;

use std::process::{Command, ExitCode};

use mettle_sim::sabotage::{NAMES, VARIABLE};
use mettle_testing::{Failed, Test};

use simulated::{output, simulator, told};
use story::{CUT, POWER, QUIET, Story};

fn main() -> ExitCode {
    if cfg!(madsim) {
        // The build that is simulated has nothing to start from here.
        return ExitCode::SUCCESS;
    }
    let clean = [QUIET, CUT, POWER].map(|story| {
        Test::new(format!("nothing is wrong with {}", story.file), move || passes(&story))
    });
    let same = Test::new("nothing leaks", || match difference(None, 0)? {
        None => Ok(()),
        Some(difference) => Err(Failed::from(difference)),
    });
    let sabotages = (1..).zip(NAMES).map(|(seed, name)| {
        let noticed = move || noticed_by(name).notices(name, seed);
        Test::new(format!("sabotaged::{name}"), noticed).slow()
    });
    mettle_testing::run(clean.into_iter().chain([same]).chain(sabotages).collect())
}

/// Who has to notice a sabotage.
enum Notices {
    /// The sweep of a story, in these words.
    Sweep(Story, &'static str),
    /// This unit test.
    Test(&'static str),
    /// `cargo sim same`.
    Same,
    /// The trial of this leak, which is no longer caught.
    Leak(&'static str),
}

/// A name without an entry here fails: a sabotage that nobody looks for shows nothing.
fn noticed_by(name: &str) -> Notices {
    use Notices::{Leak, Same, Sweep, Test};
    match name {
        "refusals are recorded as unknown" => Sweep(QUIET, "service.answered"),
        "times are blurred by a millisecond" => Sweep(QUIET, "assumptions"),
        "answers lose their header" => Sweep(QUIET, "header looked at nothing"),
        "watchers are not told what was compacted" => Sweep(QUIET, "watch.canceled"),
        "the quiet time is not recorded" | "watchers leave when the traffic ends" => {
            Sweep(QUIET, "watch.live looked at nothing")
        }
        "no transaction in a transaction" => Sweep(QUIET, "missing: op txn in txn"),
        "clients have the usual mix" => Sweep(QUIET, "malformed_refused"),
        "the service is not judged" => Sweep(QUIET, "missing: service.answered"),
        "no fact is heard" => Sweep(CUT, "one leader per term"),
        "no last look at the disks" => Sweep(POWER, "last look at the disks"),
        "isolation cuts one direction" => Sweep(CUT, "missing: fault isolate bytes_held_down"),
        "a power loss keeps nothing" => Sweep(POWER, "missing: fault power_loss sectors_kept"),
        "no sector is torn" => Sweep(POWER, "missing: fault power_loss sectors_torn"),
        "a cut loses no acknowledgement" => {
            Test("net::tests::a_cut_takes_the_acknowledgements_of_what_is_on_its_way")
        }
        "a sync takes effect at once" => Test("disk::tests::stories::"),
        "every member has served again" => {
            Test("effects::tests::an_effect_may_turn_out_when_the_run_is_over")
        }
        "every end is explained" => Test(
            "cluster::tests::a_member_that_ends_by_itself_starts_again_and_its_end_needs_a_fault_\
             to_explain_it",
        ),
        "hashes never contradict" => {
            Test("converge::hashes::tests::hashes_differ_only_when_both_are_equally_compacted")
        }
        "broken guarantees are left out" => {
            Test("child::judge::tests::what_is_broken_comes_first_and_too_little_last")
        }
        "both surroundings are alike" => Leak("leak: environment"),
        leak if leak.starts_with("leak: ") => Same,
        other => panic!("nobody is named who notices `{other}`"),
    }
}

impl Notices {
    /// Wakes the sabotage. The seed keeps the reports of trials apart that run at the same time.
    fn notices(&self, name: &str, seed: u64) -> Result<(), Failed> {
        match self {
            Notices::Sweep(story, words) => match complaint(story, Some(name))? {
                Some(complaint) if complaint.contains(words) => Ok(()),
                Some(other) => Err(Failed::from(format!("`{words}` is not in this: {other}"))),
                None => Err(Failed::from("the sweep passes and has all its facts")),
            },
            Notices::Test(test) => unit_tests::notice(test, name),
            Notices::Same => match difference(Some(name), seed)? {
                Some(told) if told.contains("first difference: trace.ndjson line") => Ok(()),
                Some(other) => Err(Failed::from(format!("no event is named: {other}"))),
                None => Err(Failed::from("both runs are the same")),
            },
            Notices::Leak(leak) => match difference(Some(&format!("{name},{leak}")), seed)? {
                None => Ok(()),
                Some(told) => Err(Failed::from(format!("`{leak}` is still caught: {told}"))),
            },
        }
    }
}

/// A story of which nobody complains.
fn passes(story: &Story) -> Result<(), Failed> {
    match complaint(story, None)? {
        None => Ok(()),
        Some(complaint) => Err(Failed::from(complaint)),
    }
}

/// What a sweep of a story complains of: its verdict, or facts that are missing.
fn complaint(story: &Story, sabotage: Option<&str>) -> Result<Option<String>, Failed> {
    let mut sweep = Command::new(simulator()?);
    sweep.arg("sweep").arg(story.path()).args(["--seeds", story.seeds, "--jobs", "1", "--json"]);
    let output = output(sweep.env(VARIABLE, sabotage.unwrap_or_default()))?;
    let summary: serde_json::Value = serde_json::from_slice(&output.stdout)
        .map_err(|error| format!("{error} in the object of {}", told(&sweep, &output)))?;
    let missing = story.missing(&summary).map(|fact| format!("missing: {fact}\n"));
    let complaint: String = missing.collect();
    if output.status.success() {
        return Ok((!complaint.is_empty()).then_some(complaint));
    }
    Ok(Some(format!("{}\n{complaint}", summary["failures"])))
}

/// What `same` tells of two runs of the shortest story; nothing if they are one and the same.
fn difference(sabotage: Option<&str>, seed: u64) -> Result<Option<String>, Failed> {
    let mut same = Command::new(simulator()?);
    same.args(["same", "sim/tests/sabotages/alone.toml", "--seed", &seed.to_string()]);
    let output = output(same.env(VARIABLE, sabotage.unwrap_or_default()))?;
    Ok((!output.status.success()).then(|| told(&same, &output)))
}
