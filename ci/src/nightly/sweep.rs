//! Runs the nightly sweep: one `sweep` command over fresh seeds until the time limit.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Output};
use std::sync::mpsc;
use std::time::Duration;

use mettle_sweep::Limits;
use mettle_sweep::known::{self, Known};
use mettle_sweep::nightly::{self, Night};
use serde::Deserialize;

use super::record::{NightlyRun, Unreached};
use super::steps::{Sweeper, stderr_tail};
use super::{OUTPUT_DIR, terminal};

/// The sweep ends after this many failures that are not known, which limits the disk space of reports and the time for shrinking.
const FAILURES_MAX: &str = "20";

/// The fields of `sweep --json` that the record of its night lacks.
#[derive(Deserialize)]
struct Summary {
    scenarios: BTreeMap<String, Usage>,
    /// Only the simulator links every action, so it makes this list.
    faults_never_fired: BTreeSet<String>,
    faults_without_effect: BTreeSet<String>,
    unreached: Unreached,
}

#[derive(Deserialize)]
struct Usage {
    runs: u64,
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
    match &nightly.server {
        Some(server) => command.args(["sweep", "etcd/swarm", "--server", server]),
        None => command.arg("sweep"),
    };
    command.args(["--fresh", "--seed-base", &nightly.seed_base, "--hours", &hours.to_string()]);
    command.args(["--max-failures", FAILURES_MAX, "--same", "5%", "--json"]);
    command.args(["--report-dir", &reports, "--nightly", &reports, "--checkpoint", &checkpoint]);
    command.args(nightly.shard.iter().flat_map(|shard| ["--shard", shard]));
    command.args(nightly.known_file.iter().flat_map(|file| ["--known", file]));
    let output = with_progress(command, &root.join(checkpoint), hours, &started);
    let output = output.map_err(|cause| format!("cannot start the simulator: {cause}"))?;
    let summary = serde_json::from_slice(&output.stdout).map_err(|_| {
        format!("the sweep ended without a result ({}): {}", output.status, stderr_tail(&output))
    })?;
    let swept = nightly::load(&root.join(reports)).nights.pop();
    record(summary, swept.ok_or("the sweep wrote no record of its night")?.1, nightly);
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
        terminal::say(&format!(
            "fresh seeds: {runs} runs in {minutes} of {:.0} minutes",
            hours * 60.0
        ));
        if let Ok(output) = output.recv_timeout(terminal::PROGRESS_EVERY) {
            return output;
        }
    }
}

/// Adopts the night that the sweep has recorded beside its reports.
fn record(summary: Summary, swept: Night, nightly: &mut NightlyRun) {
    nightly.unreached = Unreached {
        faults: summary.faults_never_fired,
        faults_without_effect: summary.faults_without_effect,
        ..summary.unreached
    };
    let swarms = summary.scenarios.iter().filter(|(name, _)| name.starts_with("swarm/"));
    nightly.full_runs = swarms.map(|(_, usage)| usage.runs).sum();
    let Night { sweep, mut groups, known, known_exposure, coverage, .. } = swept;
    for failure in &mut groups {
        failure.relink(|path| format!("reports/{path}"));
    }
    let own = std::mem::take(&mut nightly.night);
    nightly.night = Night { sweep, groups, known, known_exposure, coverage, ..own };
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_summary_and_a_night_become_counts_gaps_and_groups() {
        let summary = json!({
            "scenarios": { "swarm/a": { "runs": 2 }, "swarm/b": { "runs": 1 }, "other": { "runs": 7 } },
            "faults_never_fired": ["added_action"], "faults_without_effect": ["kill"], "unreached": {},
        });
        let night = json!({ "sweep": { "runs": 10 }, "groups": [{ "report": "x" }] });
        let mut nightly = NightlyRun::default();
        let summary = serde_json::from_value(summary).unwrap();
        record(summary, serde_json::from_value(night).unwrap(), &mut nightly);
        assert_eq!((nightly.full_runs, nightly.night.sweep.runs), (3, 10));
        assert_eq!(Vec::from_iter(&nightly.unreached.faults), ["added_action"]);
        assert_eq!(nightly.night.groups[0].report.as_deref(), Some("reports/x"));
    }
}
