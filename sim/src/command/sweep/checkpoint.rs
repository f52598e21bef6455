//! The checkpoint file of a sweep, in NDJSON.
//!
//! The first line is the [`Header`]. Each further line is a [`RunRecord`], the result of a shrink, or the reason why
//! the sweep stopped. A sweep resumes from its own checkpoint file, and `cargo sim merge` combines the files of several
//! shards. A last line without a newline was truncated by a crash, so that run is repeated.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

pub(in super::super) use mettle_harness::digest::hash;
use mettle_scenarios::planted::Plant;
use mettle_sweep::{RunRecord, Shard};
use serde::{Deserialize, Serialize};

use super::super::shipped::catalog;
use super::super::shrink::Shrunk;
use super::buckets::{Kind, ShrinkOutcome};
use super::stopped::Stopped;
use super::tally::Tally;
use crate::args::{Seeds, SweepArgs};
use crate::error::HarnessError;
use crate::parent::Program;

/// Version of the file format.
const VERSION: u32 = 1;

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
}

impl Header {
    /// Builds the header for a sweep by the running binary.
    pub(super) fn new(
        scenarios: BTreeMap<String, String>,
        seeds: &Seeds,
        args: &SweepArgs,
        program: Program,
    ) -> Result<Header, HarnessError> {
        let build = hash_of_build(program)?;
        let (from, to) = (seeds.span().start, seeds.span().end);
        let listed = seeds.has_gaps().then(|| seeds.clone());
        let (shard, same_permille, plants) = (args.shard, args.same.permille(), args.plant.clone());
        Ok(Header {
            version: VERSION,
            build,
            scenarios,
            from,
            to,
            listed,
            shard,
            same_permille,
            plants,
        })
    }

    /// Returns whether both headers belong to the same sweep. The shard number and the build may differ.
    pub(super) fn is_shard_of(&self, other: &Header) -> bool {
        Header { shard: other.shard, build: other.build.clone(), ..self.clone() } == *other
            && self.shard.of == other.shard.of
    }

    /// Returns the number of runs in this shard.
    pub(super) fn runs(&self) -> u64 {
        let seeds = self.listed.as_ref().map_or(self.to - self.from, Seeds::count);
        self.shard.share(seeds.saturating_mul(self.scenarios.len() as u64))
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

/// Returns the hash of a scenario or plan file, as 32 hex digits.
pub(in super::super) fn hash_of(path: &Path) -> Result<String, HarnessError> {
    let text = catalog().read_with_bases(path);
    Ok(hash(text.map_err(|cause| HarnessError::Path { path: path.to_owned(), cause })?.as_bytes()))
}

/// Returns the hash of the running binary, the executables that it tests, and their known failures.
pub(in super::super) fn hash_of_build(program: Program) -> Result<String, HarnessError> {
    let bytes = std::fs::read(crate::parent::current_binary()?);
    let mut bytes = bytes.map_err(|cause| HarnessError::NoProgram { cause })?;
    if let Some(executables) = program.executables {
        bytes.extend(executables.args().join(" ".as_ref()).as_encoded_bytes());
        for path in executables.files() {
            bytes.extend(
                std::fs::read(path)
                    .map_err(|cause| HarnessError::Path { path: path.clone(), cause })?,
            );
        }
    }
    bytes.extend(program.known.iter().flat_map(|(_, list)| list.text().bytes()));
    Ok(hash(&bytes))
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
    pub(super) fn add_to(&self, tally: &mut Tally) {
        for run in &self.ended {
            tally.add(run);
            let shrink = self.shrinks.iter().find(|it| run.report.as_ref() == Some(&it.example));
            if let (Some(shrink), Some((_, finding))) = (shrink, run.finding()) {
                tally.shrunk(Kind::of(run, &finding), ShrinkOutcome::Run(shrink.shrunk.clone()));
            }
        }
    }

    /// Returns the number of runs expected of this shard. Runs that `--hours` cut off do not count.
    pub(super) fn wanted(&self) -> u64 {
        match self.stopped {
            Some(Stopped::Hours(_)) => self.ended.len() as u64,
            _ => self.head.runs(),
        }
    }
}

/// Reads a checkpoint file.
pub(super) fn read(path: &Path) -> Result<Checkpoint, HarnessError> {
    let text = std::fs::read_to_string(path)
        .map_err(|cause| HarnessError::Path { path: path.to_owned(), cause })?;
    let whole = text.rfind('\n').map_or(0, |at| at + 1);
    let wrong = |line: usize, cause: serde_json::Error| HarnessError::KeptUnreadable {
        path: path.to_owned(),
        line,
        cause,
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
}

impl CheckpointWriter {
    /// Creates or reopens a checkpoint file, and returns what it already has. Rejects another sweep's file.
    pub(super) fn open(
        path: &Path,
        head: &Header,
    ) -> Result<(CheckpointWriter, Checkpoint), HarnessError> {
        let failed = |cause| HarnessError::KeptUnwritten { path: path.to_owned(), cause };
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
            let mut keeper = CheckpointWriter { file, path: path.to_owned() };
            keeper.line(head)?;
            return Ok((keeper, read(path)?));
        }
        let kept = read(path)?;
        if kept.head != *head {
            return Err(HarnessError::KeptOfAnother { path: path.to_owned() });
        }
        file.set_len(kept.whole).map_err(failed)?;
        file.seek(SeekFrom::End(0)).map_err(failed)?;
        Ok((CheckpointWriter { file, path: path.to_owned() }, kept))
    }

    /// Appends the result of one run.
    pub(super) fn keep(&mut self, ended: &RunRecord) -> Result<(), HarnessError> {
        self.line(ended)
    }

    /// Appends the result of shrinking the run whose report is `example`. A failed shrink is tried again on resuming.
    pub(super) fn keep_shrink(
        &mut self,
        example: &str,
        outcome: &ShrinkOutcome,
    ) -> Result<(), HarnessError> {
        let ShrinkOutcome::Run(shrunk) = outcome else { return Ok(()) };
        self.line(&Shrink { example: example.to_owned(), shrunk: shrunk.clone() })
    }

    /// Appends the reason why the sweep stopped.
    pub(super) fn stop(&mut self, stopped: Stopped) -> Result<(), HarnessError> {
        self.line(&End { stopped })
    }

    fn line(&mut self, value: &impl Serialize) -> Result<(), HarnessError> {
        let mut line = serde_json::to_vec(value).expect("a checkpoint line serializes to JSON");
        line.push(b'\n');
        let written = self.file.write_all(&line);
        written.map_err(|cause| HarnessError::KeptUnwritten { path: self.path.clone(), cause })
    }
}

#[cfg(test)]
mod tests;
