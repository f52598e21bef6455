//! `merge`: combines the checkpoint files of a sweep's shards into one result.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use mettle_sweep::Shard;

use super::checkpoint::{self, Checkpoint, Header};
use super::output;
use super::tally::{Tally, count};
use crate::args::MergeArgs;
use crate::console::Console;
use crate::error::HarnessError;

/// Reads the checkpoint files, and prints the combined summary and any missing or incomplete shards.
pub(crate) fn merge(args: &MergeArgs) -> Result<u8, HarnessError> {
    let console = Console::new(args.json);
    let mut shares: BTreeMap<Shard, Checkpoint> = BTreeMap::new();
    let first = &args.files[0];
    for file in &args.files {
        let kept = checkpoint::read(file)?;
        let refused =
            |why| HarnessError::NotOneSweep { path: file.clone(), first: first.clone(), why };
        if let Some(other) = shares.values().next()
            && !kept.head.is_shard_of(&other.head)
        {
            return Err(refused(
                "the scenarios, seeds, --plant, --same or the number of shards differ",
            ));
        }
        if shares.insert(kept.head.shard, kept).is_some() {
            return Err(refused("another file holds the same shard"));
        }
    }
    let notices = notices(first, &shares);
    let mut made = BTreeSet::new();
    for (kept, ended) in
        shares.values().flat_map(|kept| kept.ended.iter().map(move |ended| (kept, ended)))
    {
        if !made.insert((&ended.scenario, ended.seed)) {
            return Err(HarnessError::MadeTwice {
                scenario: ended.scenario.clone(),
                seed: ended.seed,
                shard: kept.head.shard.to_string(),
            });
        }
    }
    let from = shares.values().next().map_or(0, |kept| kept.head.from);
    let mut tally = Tally::new(wanted(&shares), from).with_junit(args.junit.as_ref());
    for kept in shares.values() {
        kept.add_to(&mut tally);
    }
    let page = output::page_path(args.report_dir.as_deref(), Shard::WHOLE);
    console.object(&output::show(&tally, tally.summary(), &notices, &page, console))?;
    tally.write_junit(args.junit.as_ref())?;
    Ok(tally.exit_code())
}

/// Returns the number of runs expected of all shards, including those whose files are missing.
fn wanted(shares: &BTreeMap<Shard, Checkpoint>) -> u64 {
    let Some((shard, kept)) = shares.first_key_value() else { return 0 };
    let share = |shard| {
        let missing = || Header { shard, ..kept.head.clone() }.runs();
        shares.get(&shard).map_or_else(missing, Checkpoint::wanted)
    };
    shard.siblings().map(share).fold(0, u64::saturating_add)
}

/// Returns notices about shards that are missing, stopped early, or come from different builds.
fn notices(first: &Path, shares: &BTreeMap<Shard, Checkpoint>) -> Vec<String> {
    let mut lines = Vec::new();
    for shard in shares.keys().take(1).flat_map(|it| it.siblings()) {
        match shares.get(&shard) {
            None => lines.push(format!("  shard {shard} is missing")),
            Some(kept) => {
                let left = kept.wanted() - kept.ended.len() as u64;
                let by = kept.stopped.map_or_else(String::new, |stopped| format!(" {stopped}"));
                if left > 0 {
                    let left = count(left, "run");
                    lines.push(format!("  shard {shard} stopped{by} with {left} remaining"));
                } else if kept.stopped.is_some() {
                    let made = count(kept.ended.len() as u64, "run");
                    lines.push(format!("  shard {shard} stopped{by} after {made}"));
                }
            }
        }
    }
    let build = shares.values().next().map(|kept| kept.head.build.as_str());
    if shares.values().any(|kept| Some(kept.head.build.as_str()) != build) {
        let first = first.display();
        lines.push(format!("  some shards come from a different build than {first}"));
    }
    lines
}
