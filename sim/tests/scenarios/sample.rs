//! The scenarios that every `cargo test` runs: a fixed sample, or fresh seeds with `METTLE_SEEDS`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::process::Command;
use std::time::SystemTime;

use mettle_scenarios::fault::FAMILIES;
use mettle_server::probe::NAMES;
use mettle_sim::planner;
use mettle_testing::{Failed, Test};
use serde_json::Value;

use super::simulated::{describe, output, root, simulator};
use super::{files, name_of};

/// Environment variable that gives a number of fresh seeds, or a range of seeds.
const VARIABLE: &str = "METTLE_SEEDS";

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
    "faults/cuts",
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
    "swarm/tight",
    "swarm/everything",
];

const SEED: u64 = 1;

pub(super) fn tests() -> Vec<Test> {
    let mut names: BTreeSet<String> = SAMPLE.iter().map(ToString::to_string).collect();
    let seeds = match std::env::var(VARIABLE).ok().filter(|text| !text.is_empty()) {
        None => SEED..SEED + 1,
        Some(text) => {
            names.extend(files("swarm", "toml").iter().map(|path| name_of(path)));
            let Some(seeds) = seeds(&text, fresh()) else {
                let error = format!(
                    "{VARIABLE}={text}: expected a count such as 20, or a range such as 100..120"
                );
                return vec![Test::new("sample::seeds", move || Err(error.into()))];
            };
            seeds
        }
    };
    let test = |name: String| {
        let seeds = seeds.clone();
        let title = format!("sample::{name} seeds {seeds:?}");
        Test::new(title, move || sweep(&name, seeds))
    };
    let own = [
        Test::new("sample::covers every fault family", covers_every_family),
        Test::new("sample::seeds are a count or a range", seeds_are_parsed),
    ];
    names.into_iter().map(test).chain(own).collect()
}

/// Parses the value of [`VARIABLE`]. A count gives that many seeds, starting at `fresh`.
fn seeds(text: &str, fresh: u64) -> Option<Range<u64>> {
    let number = |text: &str| text.trim().parse::<u64>().ok();
    let seeds = match text.split_once("..") {
        None => fresh..fresh.checked_add(number(text)?)?,
        Some((from, to)) => match to.strip_prefix('=') {
            Some(last) => number(from)?..number(last)?.checked_add(1)?,
            None => number(from)?..number(to)?,
        },
    };
    Some(seeds).filter(|seeds| !seeds.is_empty())
}

/// Returns an unused starting seed: the time in milliseconds. A run takes far longer than 1 ms, so none overlap.
fn fresh() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() as u64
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

#[allow(clippy::unnecessary_wraps, reason = "the signature of a test")]
fn seeds_are_parsed() -> Result<(), Failed> {
    assert_eq!(seeds("3", 100), Some(100..103));
    assert_eq!((seeds("5..7", 100), seeds("5..=7", 100)), (Some(5..7), Some(5..8)));
    for wrong in ["0", "7..5", "5..5", "-1", "many", "1..", "18446744073709551615"] {
        assert_eq!(seeds(wrong, 100), None, "{wrong}");
    }
    Ok(())
}
