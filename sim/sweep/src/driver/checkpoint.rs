//! The checkpoint file of a sweep, in NDJSON.
//!
//! The first line is the [`Header`]. Each further line is a [`RunRecord`], the result of a shrink, or the reason why
//! the sweep stopped. A sweep resumes from its own checkpoint file, and `merge` combines the files of several
//! shards. A last line without a newline was truncated by a crash, so that run is repeated.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use mettle_scenarios::planted::Plant;
use serde::{Deserialize, Serialize};

use super::Review;
use super::failures::{BucketKey, ShrinkOutcome, Shrunk};
use super::schedule::Schedule;
use super::stopped::Stopped;
use super::tally::Tally;
use crate::{FileHashes, RunRecord, SampleRate, Seeds, Shard, now_ms};

/// Version of the file format.
const VERSION: u32 = 1;

/// What a sweep tests. Only the same sweep may resume from its checkpoint.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// A hash of the programs.
    pub build: String,
    /// A hash of each input, by its name. It is the same on every machine.
    pub inputs: BTreeMap<String, String>,
    /// The enabled planted bugs.
    pub plants: Vec<Plant>,
}

/// The first line of a checkpoint file: the sweep's parameters and build.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Header {
    /// Always [`VERSION`].
    pub(super) version: u32,
    /// Hash of the simulator binary, as 32 hex digits.
    pub(super) build: String,
    /// Hash of each scenario's file, by scenario name.
    pub(super) scenarios: BTreeMap<String, String>,
    /// The first seed.
    pub(super) from: u64,
    /// The end of the seed range (exclusive).
    pub(super) to: u64,
    /// The exact seeds, if the range `from..to` has gaps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) listed: Option<Seeds>,
    /// The shard that this file belongs to.
    pub(super) shard: Shard,
    /// Fraction of passing runs that are repeated for `--same`, in thousandths.
    pub(super) same_permille: u32,
    /// The enabled planted bugs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) plants: Vec<Plant>,
    /// The weight of each scenario, if the sweep is of a portfolio.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) weights: BTreeMap<String, u32>,
    /// When the shard first began, in milliseconds since the Unix epoch.
    #[serde(default)]
    pub(super) begun_ms: u64,
}

impl Header {
    pub(super) fn new(identity: Identity, schedule: &Schedule<'_>, same: SampleRate) -> Header {
        let Schedule { inputs, seeds, shard, .. } = schedule;
        let weights = inputs.iter().filter_map(|input| Some((input.name.clone(), input.weight?)));
        Header {
            version: VERSION,
            build: identity.build,
            scenarios: identity.inputs,
            from: seeds.span().start,
            to: seeds.span().end,
            listed: seeds.has_gaps().then(|| seeds.clone()),
            shard: *shard,
            same_permille: same.permille(),
            plants: identity.plants,
            weights: weights.collect(),
            begun_ms: now_ms(),
        }
    }

    /// Returns whether both headers belong to the same sweep. The shard number and the build may differ.
    pub(super) fn is_shard_of(&self, other: &Header) -> bool {
        Header { shard: other.shard, build: other.build.clone(), ..self.clone() }.resumes(other)
            && self.shard.of == other.shard.of
    }

    fn resumes(&self, other: &Header) -> bool {
        Header { begun_ms: other.begun_ms, ..self.clone() } == *other
    }

    /// Returns the number of runs in this shard.
    pub(super) fn runs(&self) -> u64 {
        let seeds = self.listed.as_ref().map_or(self.to - self.from, Seeds::count);
        let per_seed = if self.weights.is_empty() { self.scenarios.len() as u64 } else { 1 };
        self.shard.share(seeds.saturating_mul(per_seed))
    }
}

/// The line that records why a sweep stopped. If the sweep is resumed, more results follow it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct End {
    stopped: Stopped,
}

/// The line that records a shrink.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Shrink {
    /// The report of the run that was shrunk.
    example: String,
    shrunk: Box<Shrunk>,
}

/// The contents of a checkpoint file.
#[derive(Debug)]
pub(super) struct Checkpoint {
    /// The sweep's parameters.
    pub(super) head: Header,
    /// The finished runs.
    pub(super) ended: Vec<RunRecord>,
    shrinks: Vec<Shrink>,
    /// The reason why the sweep stopped, unless a run has followed.
    pub(super) stopped: Option<Stopped>,
    /// Length of the file up to the end of its last complete line, in bytes.
    whole: u64,
}

impl Checkpoint {
    /// Adds the runs to a tally, and the shrinks by which their failures are grouped.
    pub(super) fn add_to(&self, tally: &mut Tally, review: &mut dyn Review) {
        tally.begun.push(self.head.begun_ms);
        tally.reach.begin_shard();
        tally.done += self.ended.len() as u64;
        for run in self.ended.iter().flat_map(RunRecord::with_others) {
            review.add(run);
            let is_example = tally.add(run).is_first;
            let is_own = |shrink: &&Shrink| run.report.as_ref() == Some(&shrink.example);
            if let (Some(shrink), Some(kind)) =
                (self.shrinks.iter().find(is_own), BucketKey::of(run))
                && (is_example || !tally.failures.is_shrunk(&kind))
            {
                tally.failures.shrunk(kind, ShrinkOutcome::Run(shrink.shrunk.clone()));
            }
        }
    }

    /// Returns the files that its runs have read.
    pub(super) fn files(&self) -> FileHashes {
        self.ended.iter().flat_map(|run| run.files.clone()).collect()
    }

    /// Returns the number of runs expected of this shard. Runs that the time limit cut off do not count.
    pub(super) fn wanted(&self) -> u64 {
        match self.stopped {
            Some(stopped) if stopped.is_in_time() => self.ended.len() as u64,
            _ => self.head.runs(),
        }
    }
}

/// Adds the files that `all` lacks, and returns them. The error is a file for which it has another hash.
pub(super) fn add_files(all: &mut FileHashes, mut files: FileHashes) -> Result<FileHashes, String> {
    let differs = |(name, hash): &(&String, &String)| all.get(*name).is_some_and(|it| it != *hash);
    if let Some((name, _)) = files.iter().find(differs) {
        return Err(name.clone());
    }
    files.retain(|name, hash| all.insert(name.clone(), hash.clone()).is_none());
    Ok(files)
}

/// Reads a checkpoint file.
pub(super) fn read(path: &Path) -> Result<Checkpoint, String> {
    let text =
        std::fs::read_to_string(path).map_err(|cause| format!("{}: {cause}", path.display()))?;
    let whole = text.rfind('\n').map_or(0, |at| at + 1);
    let wrong = |line: usize, cause: serde_json::Error| {
        format!(
            "{}:{line}: invalid line in the checkpoint file: {cause}\n  \
             remedy: name a file that `sweep --checkpoint` wrote",
            path.display()
        )
    };
    let mut lines = text[..whole].lines().enumerate();
    let (_, first) = lines.next().unwrap_or_default();
    let head: Header = serde_json::from_str(first).map_err(|cause| wrong(1, cause))?;
    let (mut ended, mut shrinks, mut stopped) = (Vec::new(), Vec::new(), None);
    for (at, line) in lines {
        if let Ok(shrink) = serde_json::from_str(line) {
            shrinks.push(shrink);
            continue;
        }
        stopped = serde_json::from_str(line).ok().map(|End { stopped }| stopped);
        if stopped.is_none() {
            ended.push(serde_json::from_str(line).map_err(|cause| wrong(at + 1, cause))?);
        }
    }
    Ok(Checkpoint { head, ended, shrinks, stopped, whole: whole as u64 })
}

/// Appends to a checkpoint file.
#[derive(Debug)]
pub(super) struct CheckpointWriter {
    file: File,
    path: PathBuf,
    files: FileHashes,
}

impl CheckpointWriter {
    /// Creates or reopens a checkpoint file, and returns what it already has. Rejects another sweep's file.
    pub(super) fn open(
        path: &Path,
        head: &Header,
    ) -> Result<(CheckpointWriter, Checkpoint), String> {
        let failed = |cause| unwritten(path, &cause);
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder).map_err(failed)?;
        }
        let mut options = OpenOptions::new();
        let mut file = options
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)
            .map_err(failed)?;
        let mut byte = [0];
        if file.read(&mut byte).map_err(failed)? == 0 {
            let mut keeper =
                CheckpointWriter { file, path: path.to_owned(), files: FileHashes::new() };
            keeper.line(head)?;
            return Ok((keeper, read(path)?));
        }
        let kept = read(path)?;
        if !head.resumes(&kept.head) {
            return Err(format!(
                "{} is the checkpoint of a different sweep: the scenarios, seeds, shard or build differ\n  \
                 remedy: remove the file, or name another one with --checkpoint",
                path.display()
            ));
        }
        file.set_len(kept.whole).map_err(failed)?;
        file.seek(SeekFrom::End(0)).map_err(failed)?;
        Ok((CheckpointWriter { file, path: path.to_owned(), files: kept.files() }, kept))
    }

    /// Appends the runs of one seed, unless they have run another program than the earlier ones.
    pub(super) fn keep(&mut self, ended: &RunRecord) -> Result<(), String> {
        let mut ended = ended.clone();
        let others = ended.others.iter_mut().flat_map(|run| std::mem::take(&mut run.files));
        let files = others.chain(std::mem::take(&mut ended.files)).collect();
        ended.files = add_files(&mut self.files, files).map_err(|name| {
            format!(
                "{name} has changed during the sweep\n  remedy: restore it to resume, or remove {}",
                self.path.display()
            )
        })?;
        self.line(&ended)
    }

    /// Appends the result of shrinking the run whose report is `example`. A failed shrink is tried again on resuming.
    pub(super) fn keep_shrink(
        &mut self,
        example: &str,
        outcome: &ShrinkOutcome,
    ) -> Result<(), String> {
        let ShrinkOutcome::Run(shrunk) = outcome else { return Ok(()) };
        self.line(&Shrink { example: example.to_owned(), shrunk: shrunk.clone() })
    }

    /// Appends the reason why the sweep stopped.
    pub(super) fn stop(&mut self, stopped: Stopped) -> Result<(), String> {
        self.line(&End { stopped })
    }

    fn line(&mut self, value: &impl Serialize) -> Result<(), String> {
        let mut line = serde_json::to_vec(value).expect("a checkpoint line serializes to JSON");
        line.push(b'\n');
        let written = self.file.write_all(&line);
        written.map_err(|cause| unwritten(&self.path, &cause))
    }
}

fn unwritten(path: &Path, cause: &std::io::Error) -> String {
    format!(
        "cannot write the checkpoint file {}: {cause}\n  \
         remedy: free disk space, or pass another file to --checkpoint",
        path.display()
    )
}

#[cfg(test)]
mod tests;

/// Returns whether a file is the checkpoint of a sweep of `mettled` or etcd.
pub fn is_of_etcd(path: &Path) -> bool {
    let is_it = |run: &RunRecord| matches!(&run.judged, crate::Outcome::Verdict(verdict) if verdict.is_of_etcd());
    read(path).is_ok_and(|checkpoint| checkpoint.ended.iter().any(is_it))
}
