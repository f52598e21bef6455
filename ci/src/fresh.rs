//! The swarm with seeds that no run has had. The plan of a run that fails is kept.
//!
//! `.ci/run` never comes here: a submission is judged by fixed seeds.
#![allow(clippy::print_stderr, reason = "a command for people")]

use std::path::Path;
use std::process::Stdio;
use std::time::SystemTime;

use anstream::eprintln;
use serde::Deserialize;

use crate::cargo::cargo;

/// Seeds of each scenario in `cargo ci all`.
pub(crate) const FEW: u64 = 10;

/// Seeds of each scenario in `cargo ci soak`.
pub(crate) const MANY: u64 = 300;

/// Where the plans of failures go. No test reads this folder.
const KEPT: &str = "scenarios/open";

/// What `cargo sim sweep --json` prints, as far as it is needed here.
#[derive(Deserialize)]
struct Summary {
    seeds: String,
    failures: Vec<Failure>,
}

#[derive(Deserialize)]
struct Failure {
    scenario: String,
    seed: u64,
    /// Of failures that are alike only one has a report.
    report: Option<String>,
}

/// Sweeps so many fresh seeds; answers whether the sweep passed.
pub(crate) fn sweep(root: &Path, seeds: u64) -> bool {
    let (base, range) = (base(), format!("0..{seeds}"));
    let mut args = vec!["sim-lto", "sweep", "scenarios/swarm", "--fresh", "--seed-base", &base];
    args.extend(["--seeds", &range, "--same", "10%"]);
    let command = format!("cargo {}", args.join(" "));
    eprintln!("ci: fresh seeds: {command}");
    let output = cargo(root).args(args).arg("--json").stderr(Stdio::inherit()).output().ok();
    let summary: Option<Summary> =
        output.as_ref().and_then(|output| serde_json::from_slice(&output.stdout).ok());
    if let Some(summary) = summary {
        eprintln!("ci: the fresh seeds were {}", summary.seeds);
        for line in summary.failures.iter().filter_map(|failure| keep(root, failure)) {
            eprintln!("ci: {line}");
        }
    }
    let passed = output.is_some_and(|output| output.status.success());
    if !passed {
        eprintln!("ci: fresh seeds FAILED: {command}");
    }
    passed
}

/// A text that no earlier sweep had.
#[allow(clippy::disallowed_methods, reason = "fresh seeds come from the real time")]
fn base() -> String {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    since.as_millis().to_string()
}

/// Copies the plan of a failure that has a report; answers what there is to say.
fn keep(root: &Path, failure: &Failure) -> Option<String> {
    let plan = Path::new(failure.report.as_ref()?).join("plan.json");
    let kept = format!("{KEPT}/{}-{}.json", failure.scenario.replace('/', "-"), failure.seed);
    Some(match std::fs::copy(root.join(&plan), root.join(&kept)) {
        Ok(_) => format!("the plan of a failure is kept: cargo sim run {kept}"),
        Err(cause) => format!("{} cannot be copied to {kept}: {cause}", plan.display()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_kept_by_scenario_and_seed() {
        let root = std::env::temp_dir().join(format!("mettle-fresh-{}", std::process::id()));
        for folder in [KEPT, "report"] {
            std::fs::create_dir_all(root.join(folder)).unwrap();
        }
        std::fs::write(root.join("report/plan.json"), "plan").unwrap();
        let said = |report: Option<&str>| {
            let report = report.map(str::to_owned);
            keep(&root, &Failure { scenario: "swarm/x".to_owned(), seed: 7, report })
        };
        assert_eq!(said(None), None);
        assert!(said(Some("gone")).unwrap().contains("cannot be copied"));
        let kept = "scenarios/open/swarm-x-7.json";
        assert!(said(Some("report")).unwrap().ends_with(kept));
        assert_eq!(std::fs::read_to_string(root.join(kept)).unwrap(), "plan");
        std::fs::remove_dir_all(&root).unwrap();
    }
}
