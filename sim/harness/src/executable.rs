//! Servers that run as unmodified executables: which programs the user chose, and which ones a report used.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use clap::Args;
use mettle_cluster::error::HarnessError;
use mettle_cluster::target::executable::{Manifest, Programs, hash_file};
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use crate::forward::forward;

/// Only the public functions that have no parameter for the target read this.
static SELECTED: OnceLock<Executables> = OnceLock::new();

/// The executables that the members run
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Executables {
    #[command(flatten)]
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
        let path = report.join(Manifest::FILE);
        let record = match mettle_scenarios::file::read_text(&path) {
            Err(cause) if cause.kind() == ErrorKind::NotFound => return Ok(None),
            text => text.and_then(|text| Ok(serde_json::from_str(&text)?)),
        };
        record.map(Some).map_err(|cause| HarnessError::Path { path, cause })
    }

    /// Returns a short hash of `executables`, unless their programs and files have the recorded contents.
    pub fn hash_if_different(&self, executables: &Executables) -> Option<String> {
        let recorded: String =
            self.executables.files().filter_map(|it| self.hashes.get(it).cloned()).collect();
        let given: String = executables.files().filter_map(|it| hash_file(it)).collect();
        (given != recorded)
            .then(|| format!("{:08x}", XxHash3_128::oneshot(given.as_bytes()) as u32))
    }

    /// Returns the files that are missing here, or differ from the recorded ones.
    pub fn changed_files(&self) -> impl Iterator<Item = &PathBuf> {
        let hashes = self.hashes.iter();
        hashes.filter(|(path, it)| hash_file(path).as_ref() != Some(it)).map(|(path, _)| path)
    }
}
