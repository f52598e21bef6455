//! Canaries for etcd: the known bugs of the release under test, each of which its own scenario must show.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::record::Canary;
use super::sample::{Sampler, shuffle};
use super::{OUTPUT_DIR, steps};
use crate::executables::known_entries;

/// The canaries' fraction of the time limit.
const SHARE: f64 = 0.2;

/// A bug gets this many seeds, in batches of [`BATCH`].
const SEEDS_MAX: u64 = 100;
const BATCH: u64 = 2;

pub(super) fn run(
    root: &Path,
    server: &str,
    sampler: &mut Sampler<'_>,
) -> Result<Vec<Canary>, String> {
    let output = Command::new(server).arg("--version").output();
    let output = output.map_err(|cause| format!("cannot run {server}: {cause}"))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let Some(release) = text.lines().find_map(|line| line.strip_prefix("etcd Version: ")) else {
        sampler.notes.push("no canaries, because the server is not etcd".to_owned());
        return Ok(Vec::new());
    };
    let mut bugs = bugs(release.trim());
    shuffle(&mut bugs, &sampler.seed, |bug| &bug.bug);
    Ok(sampler.in_order("canaries", &bugs, 1, SHARE, |bugs| search(root, server, &bugs[0])))
}

/// Returns the release's bugs that have a scenario.
fn bugs(release: &str) -> Vec<Canary> {
    let canary = |entry: &toml::Value| {
        let text = |key| Some(entry.get(key)?.as_str()?.to_owned());
        let wrong = text("link").unwrap_or_else(|| "see docs/findings.md".to_owned());
        Some(Canary { bug: text("name")?, wrong, scenario: text("scenario")?, ..Canary::default() })
    };
    known_entries(release).iter().filter_map(canary).collect()
}

fn search(root: &Path, server: &str, bug: &Canary) -> Canary {
    let reports = format!("{OUTPUT_DIR}/reports/canaries/{}", bug.bug);
    let words = ["sweep", &bug.scenario, "--server", server, "--known", "etcd", "--keep-going"];
    let repro = format!("cargo sim {} --seeds 1..={SEEDS_MAX}", words.join(" "));
    let mut canary = Canary { repro, ..bug.clone() };
    while !canary.caught && canary.seeds < SEEDS_MAX && canary.complaint.is_none() {
        let seeds = format!("{}..={}", canary.seeds + 1, canary.seeds + BATCH);
        let options = ["--seeds", &seeds, "--shrink-seconds", "0", "--report-dir", &reports];
        match steps::sim::<Value>(root, &[&words[..], &options].concat()) {
            Ok(result) => {
                canary.checker = result["known"][&bug.bug]["checker"].as_str().map(str::to_owned);
            }
            Err(error) => canary.complaint = Some(error),
        }
        canary.caught = canary.checker.is_some();
        canary.seeds += BATCH;
    }
    canary
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fixed_bug_is_no_canary() {
        let has = |release| bugs(release).iter().any(|canary| canary.bug == "lost-write");
        assert!(has("3.5.1") && !has("3.5.30") && !bugs("3.5.30").is_empty());
    }
}
