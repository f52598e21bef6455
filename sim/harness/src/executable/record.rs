//! A report's `server.json`: which executables ran, and the hashes of all files that they used.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use super::Executables;
use crate::error::HarnessError;

/// The contents of `server.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Record {
    /// The command's options.
    #[serde(flatten)]
    pub executables: Executables,
    /// The XXH3-128 hash of each program, library and given file.
    pub(crate) hashes: BTreeMap<PathBuf, String>,
}

impl Record {
    pub(crate) const FILE: &str = "server.json";

    /// Completes the hashes of the files that a run has loaded.
    pub(crate) fn new(executables: &Executables, mut hashes: BTreeMap<PathBuf, String>) -> Record {
        hashes.extend(executables.files().filter_map(|it| Some((it.clone(), hash(it)?))));
        Record { executables: executables.clone(), hashes }
    }

    /// Reads the record of a report directory. Returns `None` if the run had no executables.
    pub fn read(report: &Path) -> Result<Option<Record>, HarnessError> {
        let path = report.join(Record::FILE);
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
        let given: String = executables.files().filter_map(|it| hash(it)).collect();
        (given != recorded)
            .then(|| format!("{:08x}", XxHash3_128::oneshot(given.as_bytes()) as u32))
    }

    /// Returns the files that are missing here, or differ from the recorded ones.
    pub fn changed_files(&self) -> impl Iterator<Item = &PathBuf> {
        self.hashes
            .iter()
            .filter(|(path, it)| hash(path).as_ref() != Some(it))
            .map(|(path, _)| path)
    }
}

fn hash(path: &Path) -> Option<String> {
    let bytes = path.is_file().then(|| std::fs::read(path).ok())??;
    Some(format!("{:032x}", XxHash3_128::oneshot(&bytes)))
}
