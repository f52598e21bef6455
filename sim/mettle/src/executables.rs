//! `executables.json`: the real files that a run's commands and isolated nodes have loaded.

use std::collections::BTreeMap;
use std::path::Path;

use mettle_reports::verdict::{Finding, Status};
use mettle_scenarios::file::read_text;
use serde::{Deserialize, Serialize};

pub(crate) const FILE: &str = "executables.json";
/// The label of the note on the CPU, in a verdict and in a terminal.
pub(crate) const CPU: &str = "cpu";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Executables {
    hides_cpu_model: bool,
    /// The hash of each program, loader and library, by its path.
    xxh3_128: BTreeMap<String, String>,
}

impl Executables {
    /// Returns those of the run that has just ended, if it had any.
    pub(crate) fn of_run() -> Result<Option<Executables>, String> {
        let used = mettle_libc::executables()
            .map_err(|error| format!("cannot hash the executables: {error}"))?;
        Ok(used.map(|used| {
            let hashes = used.hashes.into_iter().map(|(at, hash)| (at.display().to_string(), hash));
            Executables { hides_cpu_model: used.fixes_cpu, xxh3_128: hashes.collect() }
        }))
    }

    pub(crate) fn note(&self) -> Option<Finding> {
        let reason = "this machine cannot hide its CPU's model: the run may differ on another";
        (!self.hides_cpu_model).then(|| Finding {
            verdict: Status::Unknown,
            checker: CPU.to_owned(),
            reason: reason.to_owned(),
            at_ns: None,
            records: Vec::new(),
        })
    }

    /// Lists the files whose contents a report has not recorded, if there are any.
    pub(crate) fn changed_since(&self, report: &Path) -> Option<String> {
        let old: Executables = serde_json::from_str(&read_text(&report.join(FILE)).ok()?).ok()?;
        let is_new = |hash| !old.xxh3_128.values().any(|it| it == hash);
        let changed = self.xxh3_128.iter().filter(|(_, hash)| is_new(*hash));
        let paths: Vec<&str> = changed.map(|(path, _)| path.as_str()).collect();
        (!paths.is_empty()).then(|| paths.join(", "))
    }
}
