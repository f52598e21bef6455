//! Sweeps the swarm scenarios with new seeds, and saves the plans of failing runs.
//!
//! `.ci/run` does not use this module: its seeds follow from the source, so that its result is reproducible.
#![allow(clippy::print_stderr, reason = "command-line output")]

use std::path::Path;
use std::process::Stdio;
use std::time::SystemTime;

use anstream::eprintln;
use serde::Deserialize;

use crate::cargo::cargo;

/// Seeds per scenario in `cargo ci all`.
pub(crate) const FEW: u64 = 10;

/// Seeds per scenario in `cargo ci soak`.
pub(crate) const MANY: u64 = 300;

/// The directory for the plans of failing runs. No test reads it.
const SAVED_PLANS: &str = "scenarios/open";

/// The fields of `cargo sim sweep --json` that this module uses.
#[derive(Deserialize)]
struct Summary {
    seeds: String,
    failures: Vec<FailedSeed>,
}

#[derive(Deserialize)]
struct FailedSeed {
    scenario: String,
    seed: u64,
    /// The report directory. Only one failure in each group of similar failures has a report.
    report: Option<String>,
}

/// Sweeps `seeds` fresh seeds per scenario. Returns whether the sweep passed.
pub(crate) fn sweep(root: &Path, seeds: u64) -> bool {
    let (base, range) = (base(), format!("0..{seeds}"));
    let mut args = vec!["sim-lto", "sweep", "scenarios/swarm", "--fresh", "--seed-base", &base];
    args.extend(["--seeds", &range, "--same", "10%", "--keep-going", "--shrink-seconds", "0"]);
    let command = format!("cargo {}", args.join(" "));
    eprintln!("ci: fresh seeds: {command}");
    let output = cargo(root).args(args).arg("--json").stderr(Stdio::inherit()).output().ok();
    let summary: Option<Summary> =
        output.as_ref().and_then(|output| serde_json::from_slice(&output.stdout).ok());
    if let Some(summary) = summary {
        eprintln!("ci: swept seeds {}", summary.seeds);
        for line in summary.failures.iter().filter_map(|failure| save_plan(root, failure)) {
            eprintln!("ci: {line}");
        }
    }
    let passed = output.is_some_and(|output| output.status.success());
    if !passed {
        eprintln!("ci: fresh seeds FAILED: {command}");
    }
    passed
}

/// Returns a new value for `--seed-base`: the current time in milliseconds.
#[allow(clippy::disallowed_methods, reason = "fresh seeds come from the real time")]
fn base() -> String {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    since.as_millis().to_string()
}

/// Saves the plan of a failure, if it has a report. Returns the message to print.
fn save_plan(root: &Path, failure: &FailedSeed) -> Option<String> {
    let plan = Path::new(failure.report.as_ref()?).join("plan.json");
    let saved =
        format!("{SAVED_PLANS}/{}-{}.json", failure.scenario.replace('/', "-"), failure.seed);
    Some(match std::fs::copy(root.join(&plan), root.join(&saved)) {
        Ok(_) => format!("saved the plan of a failing run; reproduce with: cargo sim run {saved}"),
        Err(cause) => format!("cannot copy {} to {saved}: {cause}", plan.display()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_saved_by_scenario_and_seed() {
        let scratch = tempfile::tempdir().unwrap();
        let root = scratch.path().join("root");
        for directory in [SAVED_PLANS, "report"] {
            std::fs::create_dir_all(root.join(directory)).unwrap();
        }
        std::fs::write(root.join("report/plan.json"), "plan").unwrap();
        let message = |report: Option<&str>| {
            let report = report.map(str::to_owned);
            save_plan(&root, &FailedSeed { scenario: "swarm/x".to_owned(), seed: 7, report })
        };
        assert_eq!(message(None), None);
        assert!(message(Some("gone")).unwrap().contains("cannot copy"));
        let saved = "scenarios/open/swarm-x-7.json";
        assert!(message(Some("report")).unwrap().ends_with(saved));
        assert_eq!(std::fs::read_to_string(root.join(saved)).unwrap(), "plan");
    }
}
