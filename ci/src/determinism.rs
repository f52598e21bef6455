//! Checks that a seed gives the same run in any process environment and with any build profile.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use crate::cargo::{cargo, run, target};

/// The directories of the scenarios that must pass.
const SHIPPED: [&str; 7] = ["smoke", "traffic", "faults", "crashes", "swarm", "search", "planted"];

/// Runs every shipped scenario twice, in processes with different environments, and compares the runs.
pub(crate) fn same(root: &Path) -> bool {
    run(root, "same", &[&["sim-lto", "same"][..], &SHIPPED, &["--seed", "1"]].concat())
}

/// Checks that every shipped scenario has the same event hash with `cargo sim` and `cargo sim-lto`.
#[allow(clippy::print_stderr, reason = "command-line output")]
pub(crate) fn profiles(root: &Path) -> bool {
    let (Some(quick), Some(optimised)) = (hashes(root, "sim"), hashes(root, "sim-lto")) else {
        anstream::eprintln!("ci: a sweep of the shipped scenarios failed");
        return false;
    };
    let differing = quick.iter().filter(|(name, hash)| optimised.get(*name) != Some(hash));
    let differing: Vec<&String> = differing.map(|(name, _)| name).collect();
    anstream::eprintln!("ci: {} event hashes compared; different: {differing:?}", quick.len());
    !quick.is_empty() && quick == optimised
}

/// Returns the event hash of each scenario at seed 1, read from the checkpoint file of a sweep.
fn hashes(root: &Path, alias: &str) -> Option<BTreeMap<String, String>> {
    let file = target(root).join(format!("hashes-{alias}.ndjson"));
    let _ = std::fs::remove_file(&file);
    let checkpoint = format!("--checkpoint={}", file.display());
    let options = ["--seeds", "1..2", "--keep-going", "--shrink-seconds", "0", &checkpoint];
    // A directory would also select its saved plans, which are made for their own seeds.
    let mut files = Vec::new();
    for directory in SHIPPED {
        files.extend(
            mettle_scenarios::catalog::below(&root.join("scenarios").join(directory)).ok()?,
        );
    }
    let files: Vec<&str> = files.iter().filter_map(|it| it.to_str()).collect();
    let sweep = cargo(root).args([&[alias, "sweep"][..], &files, &options].concat()).output();
    // With one seed, some written faults have no effect, so the sweep may be unknown.
    matches!(sweep.ok()?.status.code(), Some(0 | 3)).then_some(())?;
    let text = std::fs::read_to_string(&file).ok()?;
    let entry = |line: &str| {
        let run: Value = serde_json::from_str(line).ok()?;
        let hash = run.pointer("/judged/verdict/trace_hash")?.as_str()?;
        Some((run["scenario"].as_str()?.to_owned(), hash.to_owned()))
    };
    text.lines().skip(1).map(entry).collect()
}
