//! `origin.json`: what a run was made from, besides its plan and its executables. It tells why a replay differs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use mettle_reports::program::Program;
use mettle_scenarios::file::read_text;
use mettle_scenarios::system::keys;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use crate::system::System;

pub(crate) const FILE: &str = "origin.json";

/// The start of an executable has its build id and the sizes of its parts. Hashing all of it would take seconds.
const HEAD_BYTES: u64 = 4096;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// The hash of the start of the test program, or of `mettle`.
    program: String,
    /// The hash of each key of the system file that describes the system. Comments and layout do not count.
    system_file: BTreeMap<String, String>,
    /// The fingerprint of each file and variable of its Compose project.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    compose: BTreeMap<String, Option<u16>>,
}

pub(crate) fn hash(bytes: &[u8]) -> String {
    format!("{:032x}", XxHash3_128::oneshot(bytes))
}

fn hashes_of_keys(system_file: &Path) -> io::Result<BTreeMap<String, String>> {
    let table: toml::Table =
        read_text(system_file)?.replace("\r\n", "\n").parse().unwrap_or_default();
    let parts = table.into_iter().filter(|(key, _)| keys().contains(&&**key));
    Ok(parts.map(|(key, value)| (key, hash(value.to_string().as_bytes()))).collect())
}

/// Returns whether a system file describes the system that a report has recorded.
pub(crate) fn is_recorded(system_file: &Path, report: &Path) -> bool {
    let hashes = Origin::read(report).zip(hashes_of_keys(system_file).ok());
    hashes.is_some_and(|(recorded, now)| recorded.system_file == now)
}

impl Origin {
    fn read(report: &Path) -> Option<Origin> {
        serde_json::from_str(&read_text(&report.join(FILE)).ok()?).ok()
    }

    pub(crate) fn of(program: &Program, system: &System) -> io::Result<Origin> {
        let mut head = Vec::new();
        File::open(&program.path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
        let system_file = system
            .rules
            .settings
            .is_some()
            .then(|| hashes_of_keys(program.test.as_ref()))
            .transpose()?;
        Ok(Origin {
            program: hash(&head),
            system_file: system_file.unwrap_or_default(),
            compose: system.inputs.fingerprints.clone(),
        })
    }

    /// Lists what has changed since a report was written. Returns `None` if the report does not say.
    pub(crate) fn changes_since(&self, report: &Path, tool: &str) -> Option<Vec<String>> {
        let old = Origin::read(report)?;
        let is_changed = |key: &&&str| old.system_file.get(**key) != self.system_file.get(**key);
        let mut changes: Vec<String> = keys()
            .iter()
            .filter(is_changed)
            .map(|key| format!("`{key}` has changed in the system file"))
            .collect();
        for input in old.compose.keys().chain(self.compose.keys()).collect::<BTreeSet<_>>() {
            let [then, now] =
                [&old, self].map(|origin| origin.compose.get(input).copied().flatten());
            let change = match (then, now) {
                _ if then == now => continue,
                (_, None) => "is missing",
                (None, _) => "is new",
                _ => "has changed",
            };
            changes.push(format!("{input} {change}"));
        }
        changes.extend((old.program != self.program).then(|| format!("{tool} is another build")));
        Some(changes)
    }
}
