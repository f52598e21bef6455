//! Tests that a report's recorded workload reproduces its run, and that single operations can be removed from it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use mettle_checker::history::{Limits, Request, read_file};
use mettle_scenarios::Plan;
use mettle_scenarios::tape::Step;
use mettle_server::probe::NAMES;
use mettle_testing::Failed;

use super::commands::SAME_RUN;
use super::simulated::{describe, output, root, simulator, succeeds, target};

/// Checks that replaying the recorded workload gives the same event hash as the original random traffic.
pub(super) fn replays(scenario: &str, seed: u64) -> Result<(), Failed> {
    let folder = recorded(scenario, seed, "retold")?;
    if plan(&folder)?.tape.is_none_or(|tape| tape.steps.is_empty()) {
        return Err(Failed::from("the report's plan has no operations"));
    }
    succeeds(Command::new(simulator()?).arg("replay").arg(folder))
}

/// Checks that a run replays although a panic ended it while its clients were waiting. `pacing` is a line of
/// `[traffic]`.
pub(super) fn replays_a_panic(name: &str, pacing: &str) -> Result<(), Failed> {
    let parent = target().join("tapes").join("panic");
    std::fs::create_dir_all(&parent)?;
    let folder = parent.join(name);
    let file = folder.with_extension("toml");
    let scenario = format!(
        "title = 't'\nwhy = 'w'\n[cluster]\nmembers = 1\n\
         [traffic]\nduration = '20s'\nclients = 4\nkeys = 500\nwatchers = 16\n{pacing}\n"
    );
    std::fs::write(&file, scenario)?;
    // The planted bug panics with about half of the seeds.
    for seed in 1..=32 {
        let mut run = Command::new(simulator()?);
        run.arg("run").arg(&file).args(["--quiet", "--plant", "deferred_progress_needs_event"]);
        run.args(["--seed", &seed.to_string(), "--report-dir"]).arg(&folder);
        if String::from_utf8_lossy(&output(&mut run)?.stdout).contains("no_panic") {
            let mut replay = Command::new(simulator()?);
            let result = output(replay.arg("replay").arg(&folder))?;
            let text = describe(&replay, &result);
            let is_same = text.contains(SAME_RUN);
            return if is_same { Ok(()) } else { Err(Failed::from(text)) };
        }
    }
    Err(Failed::from("no seed panicked"))
}

/// Removes one put from the recorded workload. All other puts must keep their key and value, and most must keep their
/// start time and latency.
pub(super) fn without_one_step(scenario: &str, seed: u64) -> Result<(), Failed> {
    let folder = recorded(scenario, seed, "whole")?;
    let mut plan = plan(&folder)?;
    let steps = &mut plan.tape.as_mut().ok_or("the report's plan has no recorded workload")?.steps;
    let is_put = |step: &Step| step.op == "put";
    let place = steps.iter().skip(steps.len() / 4).position(is_put).ok_or("no put")?;
    let gone = steps.remove(steps.len() / 4 + place);
    let (less, file) = (folder.with_extension("less"), folder.with_extension("less.json"));
    std::fs::write(&file, plan.print())?;
    let mut run = Command::new(simulator()?);
    succeeds(run.arg("run").arg(file).arg("--report-dir").arg(&less))?;

    let (before, mut after) = (puts(&folder)?, puts(&less)?);
    let mut as_before = 0;
    for (value, put) in &before {
        if *value == format!("{}.1", gone.name) {
            continue;
        }
        let again = after.remove(value).ok_or(format!("the put of {value} is missing"))?;
        if again.key != put.key {
            return Err(Failed::from(format!("{value} was {put:?}, and is {again:?}")));
        }
        let is_near = |before: u64, now: u64| now.abs_diff(before) <= SLIGHTLY_NS;
        // An operation may start later if it waits for one that now takes longer.
        let is_as_before =
            is_near(put.call_ns, again.call_ns) && is_near(put.took_ns, again.took_ns);
        as_before += usize::from(is_as_before);
    }
    if !after.is_empty() || as_before * 4 < before.len() * 3 {
        let message = format!(
            "{as_before} of {} puts kept their timing; new puts: {}",
            before.len(),
            after.len()
        );
        return Err(Failed::from(message));
    }
    Ok(())
}

/// Timing tolerance (ns). Executor steps consume simulated time, and the second run has fewer of them.
const SLIGHTLY_NS: u64 = 100_000;

/// Runs a scenario and returns its report directory.
fn recorded(scenario: &str, seed: u64, purpose: &str) -> Result<PathBuf, Failed> {
    let name = format!("{}-{seed}", scenario.replace('/', "-"));
    let folder = target().join("tapes").join(purpose).join(name);
    let file = root().join("scenarios").join(scenario).with_extension("toml");
    let mut run = Command::new(simulator()?);
    run.arg("run").arg(file).args(["--seed", &seed.to_string(), "--report-dir"]).arg(&folder);
    succeeds(&mut run).map(|()| folder)
}

fn plan(folder: &Path) -> Result<Plan, Failed> {
    let text = std::fs::read_to_string(folder.join("plan.json"))?;
    Ok(Plan::parse("plan.json", &text, NAMES)?)
}

/// A put from a history.
#[derive(Debug)]
struct Put {
    key: String,
    call_ns: u64,
    took_ns: u64,
}

/// Returns a report's completed puts of non-empty values, by value.
fn puts(folder: &Path) -> Result<BTreeMap<String, Put>, Failed> {
    let history = read_file(&folder.join("history.ndjson"), Limits::default())?;
    let put = |record: mettle_checker::history::Record| match record.request {
        // Only an empty value is written more than once.
        Request::Put(put) if !put.value.is_empty() => {
            let (call_ns, took_ns) = (record.call_ns, record.return_ns? - record.call_ns);
            Some((put.value.to_string(), Put { key: put.key.to_string(), call_ns, took_ns }))
        }
        _ => None,
    };
    Ok(history.records.into_iter().filter_map(put).collect())
}
