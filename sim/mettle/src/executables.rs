//! `executables.json`: the real files that a run's commands and isolated nodes have loaded.

pub(crate) mod file_policy;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use mettle_reports::verdict::{Finding, Status};
use mettle_scenarios::file::read_text;
use mettle_sweep::{FileHashes, relative_path};
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use file_policy::Pinned;

pub(crate) const FILE: &str = "executables.json";
/// The label of the note on the CPU, in a verdict and in a terminal.
pub(crate) const CPU: &str = "cpu";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Executables {
    /// False if a program has generated code, and that could see the real CPU.
    hides_cpu_model: bool,
    /// The hash of each program, loader and library, by its path.
    xxh3_128: BTreeMap<String, String>,
    /// The names in each directory that was listed, with slashes between them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    listings: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    valid_bytecode: Vec<String>,
}

/// Returns a path that leads from `project` to a file, and that holds in a copy of the project too.
fn portable(path: &str, project: &Path) -> PathBuf {
    let is_near = Path::new(path).iter().take(2).eq(project.iter().take(2));
    relative_path(project, path.as_ref()).ok().filter(|_| is_near).unwrap_or_else(|| path.into())
}

/// Returns whether a file still has a hash.
pub(crate) fn has_hash(path: &Path, hash: &str) -> bool {
    let read = || -> io::Result<u128> {
        let (mut file, mut hasher) =
            (BufReader::with_capacity(1 << 20, File::open(path)?), XxHash3_128::new());
        while let chunk @ [_, ..] = file.fill_buf()? {
            hasher.write(chunk);
            let len = chunk.len();
            file.consume(len);
        }
        Ok(hasher.finish_128())
    };
    path.is_file() && read().is_ok_and(|found| format!("{found:032x}") == hash)
}

impl Executables {
    /// Returns those of the run that has just ended, if it had any. The hash of a secret could be used to guess it.
    pub(crate) fn of_run(secrets: &[PathBuf]) -> Result<Option<Executables>, String> {
        let used = mettle_libc::executables()
            .map_err(|error| format!("cannot hash the executables: {error}"))?;
        Ok(used.map(|mut used| {
            used.hashes.retain(|path, _| !secrets.contains(path));
            let text = |path: PathBuf| path.display().to_string();
            let listings = used.listings.into_iter().map(|(at, names)| (text(at), names.join("/")));
            Executables {
                hides_cpu_model: used.fixes_cpu,
                xxh3_128: used.hashes.into_iter().map(|(at, hash)| (text(at), hash)).collect(),
                listings: listings.collect(),
                valid_bytecode: used.valid_bytecode.into_iter().map(text).collect(),
            }
        }))
    }

    fn read(report: &Path) -> Option<Executables> {
        serde_json::from_str(&read_text(&report.join(FILE)).ok()?).ok()
    }

    fn files(&self) -> impl Iterator<Item = (&String, &String)> {
        self.xxh3_128.iter().filter(|(path, _)| !path.ends_with('/'))
    }

    /// Returns the files that make up the programs. Cached bytecode differs between machines, so its source counts.
    pub(crate) fn of_programs(&self, project: &Path) -> FileHashes {
        let files = self.files().filter(|(path, _)| !path.contains("/__pycache__/"));
        files
            .map(|(path, hash)| (portable(path, project).display().to_string(), hash.clone()))
            .collect()
    }

    /// Returns what restores the view of a report's run, whose project has moved from `old` to `new`. Returns `None` if
    /// a file that it read has changed, because another program may well need the new files.
    pub(crate) fn pin(report: &Path, old: &Path, new: &Path) -> Option<Pinned> {
        let recorded = Executables::read(report)?;
        let now = |path: &String| fs::canonicalize(new.join(portable(path, old))).ok();
        let mut pinned = Pinned::default();
        for (directory, names) in &recorded.listings {
            let names: BTreeSet<&OsStr> = names.split('/').map(OsStr::new).collect();
            let entries = fs::read_dir(now(directory)?).ok()?.flatten();
            let added = entries.filter(|it| !names.contains(&*it.file_name())).map(|it| it.path());
            pinned
                .added
                .extend(added.filter(|it| it.to_str().is_some() && !mettle_output::is_output(it)));
        }
        pinned.valid_bytecode = recorded.valid_bytecode.iter().filter_map(now).collect();
        let is_same = |(path, hash): (_, &String)| now(path).is_some_and(|it| has_hash(&it, hash));
        let is_needed = !pinned.added.is_empty() || !pinned.valid_bytecode.is_empty();
        (is_needed && recorded.files().all(is_same)).then_some(pinned)
    }

    pub(crate) fn note(&self) -> Option<Finding> {
        let reason = "a program generates code, from which this machine cannot hide its CPU: the seed may give another run on another machine";
        (!self.hides_cpu_model).then(|| Finding::new(Status::Unknown, CPU, reason.to_owned()))
    }

    /// Lists the files whose contents a report has not recorded, if there are any.
    pub(crate) fn changed_since(&self, report: &Path) -> Option<String> {
        let old = Executables::read(report)?;
        let is_new = |hash| !old.xxh3_128.values().any(|it| it == hash);
        let changed = self.xxh3_128.iter().filter(|(_, hash)| is_new(*hash));
        let paths: Vec<&str> = changed.map(|(path, _)| path.as_str()).collect();
        (!paths.is_empty()).then(|| paths.join(", "))
    }
}
