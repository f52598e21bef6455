//! The file of all that was measured, so that a measurement can be stopped and go on.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use mettle_scenarios::planted::Bug;
use serde::{Deserialize, Serialize};

use super::super::sweep::{count, hash, hash_of, hash_of_build};
use crate::error::HarnessError;

/// Where the files are, from the workspace root: one for each scenario.
const FOLDER: &str = "target/planted";

/// Version of the format.
const VERSION: u32 = 1;

/// All that was measured in one scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Kept {
    /// Always [`VERSION`].
    version: u32,
    scenario: String,
    bugs: BTreeMap<Bug, Measured>,
    /// What the clean server came to.
    clean: Clean,
}

/// What was measured of one bug.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Measured {
    /// By their numbers, from 1.
    pub(super) starts: BTreeMap<u64, Start>,
    /// The smallest run that catches the bug.
    pub(super) small: Option<Small>,
}

/// The runs from one first seed on.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Start {
    /// Hash over program and scenario.
    pub(super) build: String,
    /// How many runs were made, the one that caught the bug included.
    pub(super) runs: u64,
    pub(super) caught: Option<Caught>,
    /// Seeds that caught something, and the clean server does not pass them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) not_clean: Vec<u64>,
    /// Seeds whose run has no verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) errors: Vec<u64>,
    /// What the runs with the bug took.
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

/// The smallest run that catches a bug.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Small {
    pub(super) faults: u64,
    pub(super) operations: u64,
    /// Whether nothing that is left could be taken away.
    pub(super) complete: bool,
    /// Real time of the search.
    pub(super) seconds: f64,
    /// The folder of its report.
    pub(super) report: PathBuf,
}

impl fmt::Display for Small {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (faults, operations) =
            (count(self.faults, "fault"), count(self.operations, "operation"));
        let at_most = if self.complete { "" } else { "at most " };
        write!(f, "{at_most}{faults}, {operations}")
    }
}

/// Which seeds the clean server passes, as far as it was asked.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Clean {
    /// Hash over program and scenario.
    build: String,
    passes: BTreeMap<u64, bool>,
}

/// The open file.
#[derive(Debug)]
pub(super) struct Keeper {
    path: PathBuf,
    build: String,
    kept: Kept,
}

impl Keeper {
    /// Opens the file of a scenario, or begins one.
    pub(super) fn open(scenario: &Path, name: &str) -> Result<Keeper, HarnessError> {
        let program = hash_of_build()?;
        let build = hash(format!("{program} {}", hash_of(scenario)?).as_bytes());
        let path = Path::new(FOLDER).join(name.replace('/', "-") + ".json");
        Keeper::read(path, build, name)
    }

    fn read(path: PathBuf, build: String, name: &str) -> Result<Keeper, HarnessError> {
        let mut kept = if path.exists() {
            let text = std::fs::read_to_string(&path)
                .map_err(|cause| HarnessError::Path { path: path.clone(), cause })?;
            serde_json::from_str(&text)
                .map_err(|cause| HarnessError::MeasuredUnreadable { path: path.clone(), cause })?
        } else {
            Kept {
                version: VERSION,
                scenario: name.to_owned(),
                bugs: BTreeMap::new(),
                clean: Clean::default(),
            }
        };
        if kept.clean.build != build {
            kept.clean = Clean { build: build.clone(), passes: BTreeMap::new() };
        }
        Ok(Keeper { path, build, kept })
    }

    /// Where it is.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// What is known of a bug.
    pub(super) fn measured(&self, bug: Bug) -> Measured {
        self.kept.bugs.get(&bug).cloned().unwrap_or_default()
    }

    /// A start as it stands. One that another build left without a catch begins again: its runs
    /// say nothing of this build.
    pub(super) fn start(&self, bug: Bug, number: u64) -> Start {
        let start = self.kept.bugs.get(&bug).and_then(|measured| measured.starts.get(&number));
        start
            .filter(|start| start.caught.is_some() || start.build == self.build)
            .cloned()
            .unwrap_or_else(|| Start { build: self.build.clone(), ..Start::default() })
    }

    /// Keeps how far a start is.
    pub(super) fn keep(
        &mut self,
        bug: Bug,
        number: u64,
        start: &Start,
    ) -> Result<(), HarnessError> {
        self.kept.bugs.entry(bug).or_default().starts.insert(number, start.clone());
        self.write()
    }

    /// Keeps the smallest run of a bug.
    pub(super) fn keep_small(&mut self, bug: Bug, small: Small) -> Result<(), HarnessError> {
        self.kept.bugs.entry(bug).or_default().small = Some(small);
        self.write()
    }

    /// Whether the clean server passes a seed, if it was asked.
    pub(super) fn is_clean(&self, seed: u64) -> Option<bool> {
        self.kept.clean.passes.get(&seed).copied()
    }

    /// Keeps whether the clean server passes a seed; written with what is kept next.
    pub(super) fn keep_clean(&mut self, seed: u64, passes: bool) {
        self.kept.clean.passes.insert(seed, passes);
    }

    /// Writes the whole file anew, so that it is there as a whole or as it was.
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
    fn what_was_measured_is_there_again_and_counts_for_its_build() {
        let folder = std::env::temp_dir().join(format!("mettle-planted-{}", std::process::id()));
        let path = folder.join("x.json");
        let open = |build: &str| Keeper::read(path.clone(), build.to_owned(), "x").unwrap();
        let (caught, hunted): (Bug, Bug) = ("R2".parse().unwrap(), "C1".parse().unwrap());
        let mut keeper = open("a");
        let half = Start { runs: 7, ..keeper.start(hunted, 1) };
        let catch = Caught { seed: 3, checker: "c".to_owned(), reason: "r".to_owned() };
        let whole = Start { runs: 3, caught: Some(catch), ..keeper.start(caught, 1) };
        keeper.keep_clean(3, true);
        keeper.keep(hunted, 1, &half).unwrap();
        keeper.keep(caught, 1, &whole).unwrap();
        let again = open("a");
        assert_eq!((again.start(hunted, 1), again.start(caught, 1)), (half, whole.clone()));
        assert_eq!(again.is_clean(3), Some(true));
        let other = open("b");
        assert_eq!((other.start(hunted, 1).runs, other.start(caught, 1)), (0, whole));
        assert_eq!(other.is_clean(3), None);
        std::fs::write(&path, "{").unwrap();
        let refused = Keeper::read(path.clone(), "a".to_owned(), "x").unwrap_err().to_string();
        assert!(refused.contains("remedy: remove the file"), "{refused}");
        std::fs::remove_dir_all(folder).unwrap();
    }
}
