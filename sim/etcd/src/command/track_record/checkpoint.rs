//! The checkpoint file of `planted --starts`, which lets an interrupted measurement resume.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use mettle_scenarios::planted::Bug;
use serde::{Deserialize, Serialize};

use super::super::sweep::{count, hash, hash_of, hash_of_build};
use crate::error::HarnessError;
use crate::parent::Program;

/// Directory of the checkpoint files, one per scenario, relative to the workspace root.
const FOLDER: &str = "target/planted";

/// Version of the file format.
const VERSION: u32 = 1;

/// All measurements for one scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Measurements {
    /// Always [`VERSION`].
    version: u32,
    scenario: String,
    bugs: BTreeMap<Bug, Measured>,
    /// Results of the runs without a planted bug.
    clean: Clean,
}

/// The measurements for one bug.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Measured {
    /// The search from each starting seed, numbered from 1.
    pub(super) starts: BTreeMap<u64, Start>,
    /// The shrunk run that catches the bug.
    pub(super) small: Option<ShrunkRun>,
}

/// The search through consecutive seeds from one starting seed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Start {
    /// Hash of the simulator binary and the scenario file.
    pub(super) build: String,
    /// Number of runs, including the one that caught the bug.
    pub(super) runs: u64,
    pub(super) caught: Option<Caught>,
    /// Seeds whose failure does not count, because they also fail without the bug.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) not_clean: Vec<u64>,
    /// Seeds whose run ended with a harness error.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) errors: Vec<u64>,
    /// Total CPU time of the runs with the bug, in seconds.
    pub(super) cpu_seconds: f64,
}

/// The run that caught a bug.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Caught {
    pub(super) seed: u64,
    pub(super) checker: String,
    pub(super) reason: String,
}

/// The size of a shrunk run that catches a bug.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ShrunkRun {
    pub(super) faults: u64,
    pub(super) operations: u64,
    /// Whether shrinking finished, so that every remaining fault and operation is needed.
    pub(super) complete: bool,
    /// Wall-clock time of the shrink, in seconds.
    pub(super) seconds: f64,
    /// The report directory of the shrunk run.
    pub(super) report: PathBuf,
}

impl fmt::Display for ShrunkRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (faults, operations) =
            (count(self.faults, "fault"), count(self.operations, "operation"));
        let at_most = if self.complete { "" } else { "at most " };
        write!(f, "{at_most}{faults}, {operations}")
    }
}

/// Cached results of runs without a planted bug: whether each seed passes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Clean {
    /// Hash of the simulator binary and the scenario file.
    build: String,
    passes: BTreeMap<u64, bool>,
}

/// An open checkpoint file.
#[derive(Debug)]
pub(super) struct Checkpoint {
    path: PathBuf,
    build: String,
    kept: Measurements,
}

impl Checkpoint {
    /// Loads a scenario's checkpoint file, or starts an empty one.
    pub(super) fn open(scenario: &Path, name: &str) -> Result<Checkpoint, HarnessError> {
        let program = hash_of_build(Program::SIMULATOR)?;
        let build = hash(format!("{program} {}", hash_of(scenario)?).as_bytes());
        let path = Path::new(FOLDER).join(name.replace('/', "-") + ".json");
        Checkpoint::read(path, build, name)
    }

    fn read(path: PathBuf, build: String, name: &str) -> Result<Checkpoint, HarnessError> {
        let mut kept = if path.exists() {
            let text = std::fs::read_to_string(&path)
                .map_err(|cause| HarnessError::Path { path: path.clone(), cause })?;
            serde_json::from_str(&text)
                .map_err(|cause| HarnessError::MeasuredUnreadable { path: path.clone(), cause })?
        } else {
            Measurements {
                version: VERSION,
                scenario: name.to_owned(),
                bugs: BTreeMap::new(),
                clean: Clean::default(),
            }
        };
        if kept.clean.build != build {
            kept.clean = Clean { build: build.clone(), passes: BTreeMap::new() };
        }
        Ok(Checkpoint { path, build, kept })
    }

    /// Returns the path of the file.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the measurements for a bug.
    pub(super) fn measured(&self, bug: Bug) -> Measured {
        self.kept.bugs.get(&bug).cloned().unwrap_or_default()
    }

    /// Returns the progress of one search. An unsuccessful search by another build starts over, because its runs say
    /// nothing about this build.
    pub(super) fn start(&self, bug: Bug, number: u64) -> Start {
        let start = self.kept.bugs.get(&bug).and_then(|measured| measured.starts.get(&number));
        start
            .filter(|start| start.caught.is_some() || start.build == self.build)
            .cloned()
            .unwrap_or_else(|| Start { build: self.build.clone(), ..Start::default() })
    }

    /// Saves the progress of one search.
    pub(super) fn keep(
        &mut self,
        bug: Bug,
        number: u64,
        start: &Start,
    ) -> Result<(), HarnessError> {
        self.kept.bugs.entry(bug).or_default().starts.insert(number, start.clone());
        self.write()
    }

    /// Saves the shrunk run of a bug.
    pub(super) fn keep_small(&mut self, bug: Bug, small: ShrunkRun) -> Result<(), HarnessError> {
        self.kept.bugs.entry(bug).or_default().small = Some(small);
        self.write()
    }

    /// Returns whether a seed passes without a planted bug, if that is known.
    pub(super) fn is_clean(&self, seed: u64) -> Option<bool> {
        self.kept.clean.passes.get(&seed).copied()
    }

    /// Records whether a seed passes without a planted bug. The next save writes it to disk.
    pub(super) fn keep_clean(&mut self, seed: u64, passes: bool) {
        self.kept.clean.passes.insert(seed, passes);
    }

    /// Replaces the file atomically.
    fn write(&self) -> Result<(), HarnessError> {
        let failed = |cause| HarnessError::MeasuredUnwritten { path: self.path.clone(), cause };
        let text = serde_json::to_string_pretty(&self.kept).expect("all keys are strings");
        let new = self.path.with_extension("new");
        if let Some(folder) = self.path.parent() {
            std::fs::create_dir_all(folder).map_err(failed)?;
        }
        std::fs::write(&new, text + "\n").map_err(failed)?;
        std::fs::rename(&new, &self.path).map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measurements_persist_and_depend_on_the_build() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path().join("folder");
        let path = folder.join("x.json");
        let open = |build: &str| Checkpoint::read(path.clone(), build.to_owned(), "x").unwrap();
        let (caught, hunted): (Bug, Bug) = ("R2".parse().unwrap(), "C1".parse().unwrap());
        let mut checkpoint = open("a");
        let half = Start { runs: 7, ..checkpoint.start(hunted, 1) };
        let catch = Caught { seed: 3, checker: "c".to_owned(), reason: "r".to_owned() };
        let whole = Start { runs: 3, caught: Some(catch), ..checkpoint.start(caught, 1) };
        checkpoint.keep_clean(3, true);
        checkpoint.keep(hunted, 1, &half).unwrap();
        checkpoint.keep(caught, 1, &whole).unwrap();
        let again = open("a");
        assert_eq!((again.start(hunted, 1), again.start(caught, 1)), (half, whole.clone()));
        assert_eq!(again.is_clean(3), Some(true));
        let other = open("b");
        assert_eq!((other.start(hunted, 1).runs, other.start(caught, 1)), (0, whole));
        assert_eq!(other.is_clean(3), None);
        std::fs::write(&path, "{").unwrap();
        let refused = Checkpoint::read(path.clone(), "a".to_owned(), "x").unwrap_err().to_string();
        assert!(refused.contains("remedy: remove the file"), "{refused}");
    }
}
