//! A report's `server.json`: which executables ran, and the hashes of all files that they used.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use mettle_observe::model::Model;
use serde::Serialize;
use twox_hash::XxHash3_128;

use super::Programs;

/// The contents of `server.json`.
#[derive(Serialize)]
pub struct Manifest {
    #[serde(flatten)]
    programs: Programs,
    /// The hash of each program, library and given file.
    hashes: BTreeMap<PathBuf, String>,
}

impl Manifest {
    /// The file's name in a report directory.
    pub const FILE: &str = "server.json";

    /// Completes the hashes of the files that a run has loaded.
    pub(super) fn new(programs: &Programs, mut hashes: BTreeMap<PathBuf, String>) -> Manifest {
        hashes.extend(programs.files().filter_map(|it| Some((it.clone(), hash_file(it)?))));
        Manifest { programs: programs.clone(), hashes }
    }
}

/// Returns the XXH3-128 hash of a file, if it can be read.
pub fn hash_file(path: &Path) -> Option<String> {
    let bytes = path.is_file().then(|| std::fs::read(path).ok())??;
    Some(format!("{:032x}", XxHash3_128::oneshot(&bytes)))
}

/// What a run has learned about its executables.
#[derive(Clone, Default)]
pub(crate) struct Identity {
    /// The versions in `Status` responses.
    pub(crate) versions: BTreeSet<String>,
    /// The hash of each file that a process has loaded.
    pub(crate) hashes: BTreeMap<PathBuf, String>,
}

impl Identity {
    pub(crate) fn with<T>(model: &Model, access: impl FnOnce(&mut Identity) -> T) -> T {
        access(&mut model.shared(Mutex::default).lock().expect("no holder panics"))
    }
}
