//! `merge`: combines the checkpoint files of a sweep's shards into one result.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::checkpoint::{self, Checkpoint, Header};
use super::tally::Tally;
use super::{Finished, Output, Review};
use crate::{FileHashes, Shard, count};

/// Reads the checkpoint files, and returns the combined result, which names any missing or incomplete shards.
pub fn merge(
    files: &[PathBuf],
    output: &Output<'_>,
    review: &mut dyn Review,
) -> Result<Finished, String> {
    let mut shares: BTreeMap<Shard, Checkpoint> = BTreeMap::new();
    let (first, mut read) = (&files[0], FileHashes::new());
    output.check(Shard::WHOLE)?;
    for file in files {
        let kept = checkpoint::read(file)?;
        let refused = |why: &str| {
            format!(
                "{} is not a shard of the same sweep as {}: {why}",
                file.display(),
                first.display()
            )
        };
        if let Some(other) = shares.values().next()
            && !kept.head.is_shard_of(&other.head)
        {
            return Err(refused(
                "the scenarios, seeds, --plant, --same or the number of shards differ",
            ));
        }
        if shares.values().any(|other| other.head.build != kept.head.build) {
            return Err(refused("another build has run it; give all shards the same executables"));
        }
        checkpoint::add_files(&mut read, kept.files())
            .map_err(|name| refused(&format!("it has run another program: {name} differs")))?;
        if shares.insert(kept.head.shard, kept).is_some() {
            return Err(refused("another file holds the same shard"));
        }
    }
    let notices = notices(&shares);
    let mut made = BTreeSet::new();
    for (kept, ended) in
        shares.values().flat_map(|kept| kept.ended.iter().map(move |ended| (kept, ended)))
    {
        if !made.insert((&ended.scenario, ended.seed)) {
            return Err(format!(
                "{} seed {} is duplicated: it is in shard {}, and again in that or another shard\n  \
                 remedy: run that shard again with its own checkpoint file",
                ended.scenario, ended.seed, kept.head.shard
            ));
        }
    }
    let from = shares.values().next().map_or(0, |kept| kept.head.from);
    let mut tally = Tally::new(wanted(&shares), from, output.flags.junit.is_some());
    for kept in shares.values() {
        kept.add_to(&mut tally, review);
    }
    Ok(output.finish(&tally, review, notices, Shard::WHOLE))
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

/// Returns notices about shards that are missing or have stopped early.
fn notices(shares: &BTreeMap<Shard, Checkpoint>) -> Vec<String> {
    let mut lines = Vec::new();
    for shard in shares.keys().take(1).flat_map(|it| it.siblings()) {
        match shares.get(&shard) {
            None => lines.push(format!("shard {shard} is missing")),
            Some(kept) => {
                let left = kept.wanted() - kept.ended.len() as u64;
                let by = kept.stopped.map_or_else(String::new, |stopped| format!(" {stopped}"));
                if left > 0 {
                    let left = count(left, "run");
                    lines.push(format!("shard {shard} stopped{by} with {left} remaining"));
                } else if kept.stopped.is_some() {
                    let made = count(kept.ended.len() as u64, "run");
                    lines.push(format!("shard {shard} stopped{by} after {made}"));
                }
            }
        }
    }
    lines
}
