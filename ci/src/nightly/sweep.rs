//! Runs the nightly sweep: one `sweep` command over fresh seeds of every swarm scenario, until the time limit.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Output};
use std::sync::mpsc;
use std::time::Duration;

use mettle_reports::sweep::{Coverage, Group, KnownRuns};
use mettle_sweep::Limits;
use mettle_sweep::known::{self, Known};
use serde::Deserialize;

use super::record::{NightlyRun, Sweep, Unreached};
use super::steps::{Sweeper, stderr_tail};
use super::{OUTPUT_DIR, terminal};

/// The sweep ends after this many failures that are not known, which limits the disk space of reports and the time for shrinking.
const FAILURES_MAX: &str = "20";

/// The fields of `sweep --json` that a nightly run uses.
#[derive(Deserialize)]
struct Summary {
    runs: u64,
    seeds: String,
    repeated: u64,
    pass: u64,
    unknown: u64,
    error: u64,
    ok_operations: u64,
    checked_operations: u64,
    runs_per_core_hour: f64,
    sim_seconds_per_cpu_second: f64,
    peak_mb: f64,
    groups: Vec<Group>,
    known: KnownRuns,
    #[serde(default)]
    known_exposure: known::Exposure,
    coverage: Coverage,
    /// Only the simulator links every action, so it makes this list.
    faults_never_fired: BTreeSet<String>,
    faults_without_effect: BTreeSet<String>,
    unreached: Unreached,
}

/// Validates a list of known failures now, and not only after the builds and the fixed parts.
pub(super) fn check_known(root: &Path, file: &Path) -> Result<(), String> {
    let list = Known::parse(&known::read(&root.join(file))?, |_| true);
    list.map(drop).map_err(|why| format!("{}: {why}", file.display()))
}

/// Runs the sweep and records its result. If the run is killed, `merge` can summarise the checkpoint file.
pub(super) fn sweep(
    root: &Path,
    sweeper: &Sweeper,
    hours: f64,
    nightly: &mut NightlyRun,
) -> Result<(), String> {
    let reports = format!("{OUTPUT_DIR}/reports");
    let (checkpoint, started) =
        (format!("{reports}/sweep.ndjson"), Limits::start(None::<Duration>));
    let mut command = sweeper.command(root);
    command.args([
        "sweep",
        "scenarios/swarm",
        "--fresh",
        "--seed-base",
        &nightly.seed_base,
        "--hours",
        &hours.to_string(),
    ]);
    command.args(["--max-failures", FAILURES_MAX, "--same", "5%", "--shrink", "--json"]);
    command.args(["--report-dir", &reports, "--checkpoint", &checkpoint]);
    command.args(nightly.shard.iter().flat_map(|shard| ["--shard", shard]));
    command.args(nightly.known_file.iter().flat_map(|file| ["--known", file]));
    let output = with_progress(command, &root.join(checkpoint), hours, &started);
    let output = output.map_err(|cause| format!("cannot start the simulator: {cause}"))?;
    let summary = serde_json::from_slice(&output.stdout).map_err(|_| {
        format!("the sweep ended without a result ({}): {}", output.status, stderr_tail(&output))
    })?;
    record(summary, nightly);
    nightly.sweep.seconds = started.elapsed().as_secs_f64();
    Ok(())
}

/// Runs the sweep, and shows how many runs its checkpoint file has. The page has all that it prints itself.
#[expect(clippy::disallowed_methods, reason = "this program is not simulated")]
fn with_progress(
    mut command: Command,
    checkpoint: &Path,
    hours: f64,
    started: &Limits,
) -> std::io::Result<Output> {
    let (ended, output) = mpsc::channel();
    std::thread::spawn(move || ended.send(command.output()));
    let (mut lines, mut file) = (0_usize, None);
    loop {
        file = file.or_else(|| File::open(checkpoint).ok().map(BufReader::new));
        lines += file.iter_mut().flat_map(BufRead::lines).map_while(Result::ok).count();
        let (runs, minutes) = (lines.saturating_sub(1), started.elapsed().as_secs() / 60);
        terminal::progress(&format!(
            "fresh seeds: {runs} runs in {minutes} of {:.0} minutes",
            hours * 60.0
        ));
        if let Ok(output) = output.recv_timeout(terminal::PROGRESS_EVERY) {
            return output;
        }
    }
}

fn record(summary: Summary, nightly: &mut NightlyRun) {
    let unreached = Unreached {
        faults: summary.faults_never_fired,
        faults_without_effect: summary.faults_without_effect,
        ..summary.unreached
    };
    let (first, end) = summary.seeds.split_once("..").unwrap_or_default();
    nightly.first_seed = first.parse().unwrap_or(0);
    // Each shard performs only some of a seed's runs, so the seed count is divided by the number of shards.
    let shards = nightly.shard_of().of;
    let core_seconds = summary.runs as f64 * 3600.0 / summary.runs_per_core_hour.max(0.001);
    nightly.sweep = Sweep {
        seeds: end.parse::<u64>().unwrap_or(0).saturating_sub(nightly.first_seed) / shards,
        runs: summary.runs,
        pass: summary.pass,
        failed: summary.runs - summary.pass - summary.unknown,
        errors: summary.error,
        undecided: summary.unknown,
        repeated: summary.repeated,
        ok_operations: summary.ok_operations,
        checked_operations: summary.checked_operations,
        seconds: 0.0,
        core_seconds,
        sim_seconds: core_seconds * summary.sim_seconds_per_cpu_second,
        peak_mb: summary.peak_mb,
        unreached,
    };
    (nightly.coverage, nightly.known) = (summary.coverage, summary.known);
    nightly.known_exposure = summary.known_exposure;
    nightly.groups = summary.groups.into_iter().flat_map(|it| it.messages).collect();
    for failure in &mut nightly.groups {
        failure.relink(link);
    }
}

/// Converts a path relative to the workspace root into a link from the nightly page.
fn link(path: &str) -> String {
    // The link stays inside `target`, so that it also works in a copy of that directory.
    let beside = || format!("../{}", path.strip_prefix("target/").unwrap_or(path));
    path.strip_prefix(OUTPUT_DIR).map_or_else(beside, |rest| rest[1..].to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_summary_becomes_counts_gaps_and_groups() {
        let shrunk = json!({ "left": { "faults": 1, "operations": 2 }, "complete": true, "report": "target/shrunk/x", "repro": "small" });
        let failure = json!({ "checker": "raft.one_leader", "count": 4, "report": "target/nightly/reports/x", "small": shrunk });
        let summary = json!({
            "runs": 10, "seeds": "100..106", "repeated": 1, "pass": 5, "unknown": 1, "ok_operations": 9,
            "error": 1, "checked_operations": 8, "known": {},
            "runs_per_core_hour": 3600.0, "sim_seconds_per_cpu_second": 2.0, "peak_mb": 1.0,
            "groups": [{ "title": "", "count": 4, "messages": [failure] }], "coverage": {},
            "faults_never_fired": ["added_action"], "faults_without_effect": ["kill"], "unreached": {},
        });
        let mut nightly = NightlyRun { shard: Some("1/2".to_owned()), ..NightlyRun::default() };
        record(serde_json::from_value(summary).unwrap(), &mut nightly);
        assert_eq!((nightly.first_seed, nightly.sweep.seeds, nightly.sweep.failed), (100, 3, 4));
        assert_eq!(nightly.sweep.rates().map(|(_, runs, _)| runs), [3, 1, 1]);
        assert_eq!(Vec::from_iter(&nightly.sweep.unreached.faults), ["added_action"]);
        let [group] = &nightly.groups[..] else { panic!("{:?}", nightly.groups) };
        assert_eq!(
            (&*group.checker, group.count, group.report.as_deref()),
            ("raft.one_leader", 4, Some("reports/x"))
        );
        assert_eq!(json!(group.small)["report"], "../shrunk/x");
    }
}
