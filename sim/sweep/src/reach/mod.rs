//! What the runs of a sweep have reached in the system under test: basic blocks, kinds of log line, and assertions.
//!
//! | module | purpose |
//! |---|---|
//! | `tracker` | tells what is new in each run, while the sweep goes on |
//! | `text` | the rows of the summary |
//! | `page` | the section of the page |
//! | `lcov` | the file of `--lcov` |

mod lcov;
mod page;
#[cfg(test)]
mod tests;
mod text;
mod tracker;

use std::collections::BTreeMap;
use std::path::PathBuf;

use mettle_debugger::{CodeMap, FileHits};

pub(crate) use lcov::print as print_lcov;
pub use text::Totals;
pub use tracker::Tracker;

use crate::{RunReach, RunRecord};

/// The most kinds of line that a sweep keeps. A program that prints its data may have any number.
const LINES_MAX: usize = 10_000;

/// The number of seeds that its shard has run up to a seed, and that seed. A sweep may begin with any seed.
type Turn = (u64, u64);

/// How something was first reached.
#[derive(Clone, Copy, Debug)]
struct First {
    turn: Turn,
    needed_fault: bool,
    needed_feedback: bool,
}

impl First {
    /// Shards reach the same thing each on their own.
    fn merge(&mut self, other: First) {
        *self = First {
            turn: self.turn.min(other.turn),
            needed_fault: self.needed_fault && other.needed_fault,
            needed_feedback: self.needed_feedback && other.needed_feedback,
        };
    }
}

#[derive(Debug)]
struct CodeFile {
    name: String,
    path: PathBuf,
    blocks: u32,
    is_subject: bool,
    reached: BTreeMap<u32, First>,
}

/// What all runs have reached.
#[derive(Debug, Default)]
pub(crate) struct Reach {
    /// By their ids.
    files: BTreeMap<String, CodeFile>,
    lines: BTreeMap<String, First>,
    assertions: BTreeMap<String, First>,
    pub(crate) has_control: bool,
    /// The seeds that have run with coverage.
    turns: Vec<Turn>,
    /// The latest of the shard that is being added.
    turn: Option<Turn>,
    /// The runs that feedback has added, and those of them that did not pass.
    continuations: u64,
    failed_continuations: u64,
}

/// A file whose coverage is shown, and what its blocks stand for, if this machine has the file.
pub(crate) struct MappedFile<'a>(&'a CodeFile, Option<CodeMap>);

impl Reach {
    pub(crate) fn begin_shard(&mut self) {
        self.turn = None;
    }

    pub(crate) fn add_run(&mut self, run: &RunRecord) {
        if run.continuation.is_some() {
            self.continuations += 1;
            self.failed_continuations += u64::from(run.finding().is_some());
        } else if !run.reach.is_empty() && self.turn.is_none_or(|(_, seed)| seed != run.seed) {
            self.turn = Some((self.turn.map_or(1, |(count, _)| count + 1), run.seed));
            self.turns.extend(self.turn);
        }
        for reach in &run.reach {
            self.add(reach, run.continuation.is_some());
        }
    }

    fn add(&mut self, run: &RunReach, needed_feedback: bool) {
        fn note<K: Ord>(all: &mut BTreeMap<K, First>, key: K, first: First) {
            all.entry(key).or_insert(first).merge(first);
        }
        let turn = self.turn.unwrap_or_default();
        let first = |at_ns: u64| {
            let needed_fault = run.first_fault_ns.is_some_and(|fault_ns| fault_ns <= at_ns);
            First { turn, needed_fault, needed_feedback }
        };
        self.has_control |= run.is_control;
        for FileHits { id, name, path, blocks, is_subject, hits } in &run.files {
            let new = || CodeFile {
                name: name.clone(),
                path: path.clone(),
                blocks: *blocks,
                is_subject: false,
                reached: BTreeMap::new(),
            };
            let file = self.files.entry(id.clone()).or_insert_with(new);
            file.is_subject |= is_subject;
            for (index, at_ns) in hits {
                note(&mut file.reached, *index, first(*at_ns));
            }
        }
        for (all, new) in [(&mut self.lines, &run.lines), (&mut self.assertions, &run.assertions)] {
            for (name, at_ns) in new {
                note(all, name.clone(), first(*at_ns));
            }
        }
    }

    /// Returns the files that count, by their ids: the servers and the named files. A system that only prints has none,
    /// and one that does neither, such as a storage engine, has all.
    fn subjects(&self) -> impl Iterator<Item = (&String, &CodeFile)> {
        let counts_all = self.lines.is_empty() && !self.files.values().any(|file| file.is_subject);
        self.files
            .iter()
            .filter(move |(_, file)| file.blocks > 0 && (file.is_subject || counts_all))
    }

    fn firsts(&self) -> impl Iterator<Item = &First> {
        let blocks = self.subjects().flat_map(|(_, file)| file.reached.values());
        blocks.chain(self.lines.values()).chain(self.assertions.values())
    }

    /// Reads the files that count, the largest first.
    pub(crate) fn mapped_files(&self) -> Vec<MappedFile<'_>> {
        let files = self
            .subjects()
            .map(|(id, file)| MappedFile(file, mettle_debugger::code_map(&file.path, id)));
        let mut files: Vec<_> = files.collect();
        files.sort_by_key(|it| std::cmp::Reverse(it.0.blocks));
        files
    }

    /// Returns how many things each seed was the first to reach, in the order in which they ran.
    fn curve(&self) -> Vec<u64> {
        let mut new: BTreeMap<Turn, u64> = self.turns.iter().map(|turn| (*turn, 0)).collect();
        self.firsts().for_each(|first| *new.entry(first.turn).or_default() += 1);
        new.into_values().collect()
    }
}
