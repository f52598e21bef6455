//! The search that every `cargo test` makes: a CPU-minute of the portfolio, on seeds that follow from the source.
//!
//! So each change meets new seeds, and the same code always has the same result. Diagnose and fix a failure; an edit that
//! merely draws other seeds hides it.

use std::process::Command;

use mettle_testing::{Failed, Test};
use serde_json::Value;

use super::simulated::{describe, output, root, simulator};

/// About a CPU-minute. Revise it when the portfolio's runs get dearer or cheaper.
const RUNS: u64 = 40;

/// The tests that share the runs.
const SHARDS: u64 = 4;

pub(super) fn tests() -> Vec<Test> {
    let test = |number| {
        let shard = format!("{number}/{SHARDS}");
        Test::new(format!("fuzz::the portfolio, shard {shard}"), move || sweep(&shard))
    };
    (1..=SHARDS).map(test).collect()
}

/// Returns a hash of the tracked Rust and scenario files, as they are in the working tree.
fn source_hash() -> Result<String, Failed> {
    let mut git = Command::new("git");
    git.current_dir(root()).args(["ls-files", "-z", "--", "*.rs", "*.portfolio", "scenarios"]);
    // An unpacked archive has no list of files, and its source does not change.
    let listed = git.output().map(|output| output.stdout).unwrap_or_default();
    let mut hashes = String::new();
    for name in String::from_utf8(listed)?.split_terminator('\0') {
        // A deleted file stays listed until that is staged.
        if let Ok(bytes) = std::fs::read(root().join(name)) {
            hashes.extend([name, &mettle_sweep::digest(&bytes)]);
        }
    }
    Ok(mettle_sweep::digest(hashes.as_bytes()))
}

/// On failure, lists the reason and the reproduce command of each failed run.
fn sweep(shard: &str) -> Result<(), Failed> {
    let mut sweep = Command::new(simulator()?);
    sweep.args(["sweep", "--keep-going", "--shrink-seconds", "0"]);
    sweep.args(["--shard", shard, "--jobs", "1", "--json", "--seeds"]);
    match mettle_scenarios::seeds::from_env()? {
        Some(seeds) => sweep.arg(format!("{seeds:?}")),
        None => sweep.arg(format!("0..{RUNS}")).args(["--fresh", "--seed-base", &source_hash()?]),
    };
    let ended = output(&mut sweep)?;
    if ended.status.success() {
        return Ok(());
    }
    let summary: Value = serde_json::from_slice(&ended.stdout).unwrap_or_default();
    let line = |failure: &Value| {
        let [reason, scenario] =
            ["reason", "scenario"].map(|key| failure[key].as_str().unwrap_or_default());
        format!("{reason}\nreproduce: cargo sim run {scenario} --seed {}", failure["seed"])
    };
    let lines: Vec<String> =
        summary["failures"].as_array().into_iter().flatten().map(line).collect();
    Err(if lines.is_empty() { describe(&sweep, &ended) } else { lines.join("\n") }.into())
}
