//! Servers that run as unmodified executables: which programs the user chose, and which ones a report used.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use clap::Args;
use mettle_cluster::error::HarnessError;
use mettle_cluster::target::executable::{Manifest, Programs, changed_files};
use serde::{Deserialize, Serialize};

use crate::forward::forward;

/// Only the public functions that have no parameter for the target read this.
static SELECTED: OnceLock<Executables> = OnceLock::new();

/// The executables that the members run
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Executables {
    #[command(flatten)]
    #[serde(flatten)]
    programs: Programs,
}

/// Returns the executables that this process has [selected](Executables::select), or `None` for the built-in server.
pub fn selected() -> Option<&'static Executables> {
    SELECTED.get()
}

impl Executables {
    /// Makes this process plan for these executables, and test them, if there are any. Only the first choice counts.
    pub fn select(&self) -> Result<(), HarnessError> {
        if let Some(found) = self.found()? {
            SELECTED.get_or_init(|| found);
        }
        Ok(())
    }

    /// Returns the same choice with absolute paths, or `None` for the built-in server.
    pub(crate) fn found(&self) -> Result<Option<Executables>, HarnessError> {
        Ok(self.programs.find()?.map(|programs| Executables { programs }))
    }

    pub(crate) fn inner(&self) -> &Programs {
        &self.programs
    }

    forward! {
        /// Returns the command-line arguments that make the same choice.
        fn args() -> Vec<OsString>;
        /// Returns the file name of the first program.
        fn name() -> String;
    }

    /// Returns the programs, and the files that they are given.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.programs.files()
    }
}

/// The contents of `server.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Record {
    /// The command's options.
    #[serde(flatten)]
    pub executables: Executables,
    /// The XXH3-128 hash of each program, library and given file.
    hashes: BTreeMap<PathBuf, String>,
}

impl Record {
    /// Reads the record of a report directory. Returns `None` if the run had no executables.
    pub fn read(report: &Path) -> Result<Option<Record>, HarnessError> {
        let record = |Manifest { programs, hashes }| Record {
            executables: Executables { programs },
            hashes,
        };
        Ok(Manifest::read(report)?.map(record))
    }

    /// Returns a short hash of `executables`, unless their programs and files have the recorded contents.
    pub fn hash_if_different(&self, executables: &Executables) -> Option<String> {
        let Record { executables: Executables { programs }, hashes } = self.clone();
        Manifest { programs, hashes }.hash_if_different(&executables.programs)
    }

    /// Returns the files that are missing here, or differ from the recorded ones.
    pub fn changed_files(&self) -> impl Iterator<Item = &PathBuf> {
        changed_files(&self.hashes)
    }
}
