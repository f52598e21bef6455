//! Runs the nightly sweep: one `sweep` command over fresh seeds of every swarm scenario, until the time limit.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;

use mettle_reports::sweep::{Coverage, Group};
use serde::Deserialize;

use super::OUTPUT_DIR;
use super::record::{NightlyRun, Sweep, Unreached};
use super::steps::Sweeper;

/// The sweep ends after this many failures, which limits the disk space of reports and the time for shrinking.
const FAILURES_MAX: &str = "20";

/// The minimum duration of the sweep, even if the other parts used up the time limit.
const HOURS_MIN: f64 = 0.01;

/// The fields of `sweep --json` that a nightly run uses.
#[derive(Deserialize)]
struct Summary {
    runs: u64,
    seeds: String,
    repeated: u64,
    pass: u64,
    unknown: u64,
    ok_operations: u64,
    runs_per_core_hour: f64,
    sim_seconds_per_cpu_second: f64,
    peak_mb: f64,
    groups: Vec<Group>,
    coverage: Coverage,
    /// Only the simulator links every action, so it makes this list.
    faults_never_fired: BTreeSet<String>,
    faults_without_effect: BTreeSet<String>,
    unreached: Unreached,
}

/// Runs the sweep and records its result. If the run is killed, `merge` can summarise the checkpoint file.
pub(super) fn sweep(
    root: &Path,
    sweeper: &Sweeper,
    hours: f64,
    nightly: &mut NightlyRun,
) -> Result<(), String> {
    let (reports, hours) = (format!("{OUTPUT_DIR}/reports"), hours.max(HOURS_MIN).to_string());
    let mut command = sweeper.command(root);
    command.args([
        "sweep",
        "scenarios/swarm",
        "--fresh",
        "--seed-base",
        &nightly.seed_base,
        "--hours",
        &hours,
    ]);
    command.args(["--max-failures", FAILURES_MAX, "--same", "5%", "--shrink", "--json"]);
    command.args(["--report-dir", &reports, "--checkpoint", &format!("{reports}/sweep.ndjson")]);
    command.args(nightly.shard.iter().flat_map(|shard| ["--shard", shard]));
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(|cause| format!("cannot start the simulator: {cause}"))?;
    let summary = serde_json::from_slice(&output.stdout)
        .map_err(|_| format!("the sweep ended without a result ({})", output.status))?;
    record(summary, nightly);
    Ok(())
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
        undecided: summary.unknown,
        repeated: summary.repeated,
        ok_operations: summary.ok_operations,
        core_seconds,
        sim_seconds: core_seconds * summary.sim_seconds_per_cpu_second,
        peak_mb: summary.peak_mb,
        unreached,
    };
    nightly.coverage = summary.coverage;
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
            "runs_per_core_hour": 3600.0, "sim_seconds_per_cpu_second": 2.0, "peak_mb": 1.0,
            "groups": [{ "title": "", "count": 4, "messages": [failure] }], "coverage": {},
            "faults_never_fired": ["added_action"], "faults_without_effect": ["kill"], "unreached": {},
        });
        let mut nightly = NightlyRun { shard: Some("1/2".to_owned()), ..NightlyRun::default() };
        record(serde_json::from_value(summary).unwrap(), &mut nightly);
        assert_eq!((nightly.first_seed, nightly.sweep.seeds, nightly.sweep.failed), (100, 3, 4));
        assert_eq!(Vec::from_iter(&nightly.sweep.unreached.faults), ["added_action"]);
        let [group] = &nightly.groups[..] else { panic!("{:?}", nightly.groups) };
        assert_eq!(
            (&*group.checker, group.count, group.report.as_deref()),
            ("raft.one_leader", 4, Some("reports/x"))
        );
        assert_eq!(json!(group.small)["report"], "../shrunk/x");
    }
}
