//! The scenarios that every `cargo test` runs: a fixed sample, or fresh seeds with `METTLE_SEEDS`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::process::Command;

use mettle_scenarios::fault::FAMILIES;
use mettle_server::probe::NAMES;
use mettle_sim::planner;
use mettle_testing::{Failed, Test};
use serde_json::Value;

use super::simulated::{describe, output, root, simulator};
use super::{files, name_of};

/// The sampled scenarios. With [`SEED`], they together include a fault of every family.
const SAMPLE: &[&str] = &[
    "smoke/basic-5",
    "traffic/values",
    "traffic/leases-on-a-stalled-disk",
    "traffic/transports",
    "traffic/retention-and-compact",
    "faults/large-snapshot",
    "faults/stalled-tasks",
    "faults/altered-state",
    "faults/leader-partition",
    "faults/partition-shapes",
    "faults/corrupt-bytes",
    "faults/ways-to-lose-power",
    "faults/disk-errors",
    "faults/wipe-rejoin",
    "faults/clocks",
    "faults/overload",
    "faults/downgrade",
    "faults/operator-cold-copy",
    "faults/operator-first-member-wiped",
    "faults/operator-force-left-in-flags",
    "faults/operator-partial-restore",
    "swarm/damage",
    "swarm/tiny-queues",
    "swarm/everything",
];

const SEED: u64 = 1;

pub(super) fn tests() -> Vec<Test> {
    let mut names: BTreeSet<String> = SAMPLE.iter().map(ToString::to_string).collect();
    let seeds = match mettle_scenarios::seeds::from_env() {
        Ok(None) => SEED..SEED + 1,
        Ok(Some(seeds)) => {
            names.extend(files("swarm", "toml").iter().map(|path| name_of(path)));
            seeds
        }
        Err(error) => return vec![Test::new("sample::seeds", move || Err(error.into()))],
    };
    let test = |name: String| {
        let seeds = seeds.clone();
        let title = format!("sample::{name} seeds {seeds:?}");
        Test::new(title, move || sweep(&name, seeds))
    };
    let own = [Test::new("sample::covers every fault family", covers_every_family)];
    names.into_iter().map(test).chain(own).collect()
}

/// Sweeps a scenario. On failure, lists the reason and the reproduce command of each failed run.
fn sweep(name: &str, seeds: Range<u64>) -> Result<(), Failed> {
    let mut sweep = Command::new(simulator()?);
    sweep.args(["sweep", name, "--seeds", &format!("{seeds:?}"), "--jobs", "1", "--json"]);
    let ended = output(&mut sweep)?;
    if ended.status.success() {
        return Ok(());
    }
    let summary: Value = serde_json::from_slice(&ended.stdout).unwrap_or_default();
    let line = |failure: &Value| {
        let reason = failure["reason"].as_str().unwrap_or_default();
        format!("{reason}\nreproduce: cargo sim run {name} --seed {}", failure["seed"])
    };
    let lines: Vec<String> =
        summary["failures"].as_array().into_iter().flatten().map(line).collect();
    Err(if lines.is_empty() { describe(&sweep, &ended) } else { lines.join("\n") }.into())
}

/// Checks that the sample's plans include every fault family. A run does not pass unless its planned faults fire.
fn covers_every_family() -> Result<(), Failed> {
    let mut words = BTreeSet::new();
    for name in SAMPLE {
        let scenario =
            mettle_scenarios::load(&root().join(format!("scenarios/{name}.toml")), NAMES)?;
        words.extend(planner::plan(&scenario, SEED, &[]).faults.iter().map(|it| it.fault.word()));
    }
    for family in FAMILIES {
        if !family.kinds.iter().any(|kind| words.contains(kind.word)) {
            return Err(
                format!("SAMPLE has no fault from the family of {}", family.kinds[0].word).into()
            );
        }
    }
    Ok(())
}
