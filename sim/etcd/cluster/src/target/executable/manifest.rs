//! A report's `server.json`: which executables ran, and the hashes of all files that they used.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use mettle_observe::model::Model;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use super::Programs;
use crate::error::HarnessError;

/// The contents of `server.json`.
#[derive(Serialize, Deserialize)]
pub struct Manifest {
    /// The command's options.
    #[serde(flatten)]
    pub programs: Programs,
    /// The hash of each program, library and given file.
    pub hashes: BTreeMap<PathBuf, String>,
}

impl Manifest {
    /// The file's name in a report directory.
    pub const FILE: &str = "server.json";

    /// Completes the hashes of the files that a run has loaded.
    pub(super) fn new(programs: &Programs, mut hashes: BTreeMap<PathBuf, String>) -> Manifest {
        hashes.extend(programs.files().filter_map(|it| Some((it.clone(), hash_file(it)?))));
        Manifest { programs: programs.clone(), hashes }
    }

    /// Reads the manifest of a report directory. Returns `None` if the run had no executables.
    pub fn read(report: &Path) -> Result<Option<Manifest>, HarnessError> {
        let path = report.join(Manifest::FILE);
        let manifest = match mettle_scenarios::file::read_text(&path) {
            Err(cause) if cause.kind() == ErrorKind::NotFound => return Ok(None),
            text => text.and_then(|text| Ok(serde_json::from_str(&text)?)),
        };
        manifest.map(Some).map_err(|cause| HarnessError::Path { path, cause })
    }

    /// Returns a short hash of `programs`, unless they and their files have the recorded contents.
    pub fn hash_if_different(&self, programs: &Programs) -> Option<String> {
        let recorded: String =
            self.programs.files().filter_map(|it| self.hashes.get(it).cloned()).collect();
        let given: String = programs.files().filter_map(|it| hash_file(it)).collect();
        (given != recorded)
            .then(|| format!("{:08x}", XxHash3_128::oneshot(given.as_bytes()) as u32))
    }
}

/// Returns the files that are missing here, or no longer have these hashes.
pub fn changed_files(hashes: &BTreeMap<PathBuf, String>) -> impl Iterator<Item = &PathBuf> {
    hashes.iter().filter(|(path, it)| hash_file(path).as_ref() != Some(it)).map(|(path, _)| path)
}

/// Returns the XXH3-128 hash of a file, if it can be read.
fn hash_file(path: &Path) -> Option<String> {
    let bytes = path.is_file().then(|| std::fs::read(path).ok())??;
    Some(mettle_observe::bulk::xxh3(&bytes))
}

/// What a run has learned about its executables.
#[derive(Clone, Default)]
pub(crate) struct Identity {
    /// The versions in `Status` responses.
    pub(crate) versions: BTreeSet<String>,
    /// When each member last answered `Status` (ns).
    #[cfg(madsim)]
    pub(crate) answered_ns: BTreeMap<mettle_world::member::Member, u64>,
    /// The hash of each file that a process has loaded.
    pub(crate) hashes: BTreeMap<PathBuf, String>,
}

impl Identity {
    pub(crate) fn with<T>(model: &Model, access: impl FnOnce(&mut Identity) -> T) -> T {
        access(&mut model.shared(Mutex::default).lock().expect("no holder panics"))
    }
}
