//! A container image, as far as a system file needs it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use super::{Program, Readiness};
use crate::time::SECOND;

/// Docker's defaults for a health check (ns).
const TIMEOUT_NS: u64 = 30 * SECOND;
/// Docker's default interval is 30 s, which would use up the time to start (ns).
const INTERVAL_NS_MAX: u64 = 5 * SECOND;

/// An unpacked container image, and its configuration.
#[derive(Clone, Debug, Default)]
pub struct Image {
    /// The real directory with its files.
    pub root: PathBuf,
    /// The mode, the user and the group of those files whose real ones differ, by their paths in the image.
    pub access: Arc<BTreeMap<String, [u32; 3]>>,
    /// The entries of its `/etc/passwd`.
    pub accounts: Vec<Account>,
    /// `ENTRYPOINT`.
    pub entry_point: Vec<String>,
    /// `CMD`.
    pub arguments: Vec<String>,
    /// `ENV`.
    pub env: BTreeMap<String, String>,
    /// `USER`, as a number.
    pub user: u32,
    /// The group in `USER`, if that has one.
    pub group: Option<u32>,
    /// `WORKDIR`.
    pub directory: Option<String>,
    /// `VOLUME`.
    pub volumes: Vec<String>,
    /// `STOPSIGNAL`, as a number.
    pub stop_signal: Option<i32>,
    /// `HEALTHCHECK`.
    pub health_check: HealthCheck,
}

/// A user of an image.
#[derive(Clone, Debug)]
pub struct Account {
    /// Its name.
    pub name: String,
    /// Its id.
    pub user: u32,
    /// The id of its group.
    pub group: u32,
    /// Its home directory.
    pub home: String,
}

/// A health check. What a service leaves unset comes from its image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HealthCheck {
    /// `CMD`, `CMD-SHELL` or `NONE`, and the further words. It is empty if it is unset.
    pub test: Vec<String>,
    /// The time after which the command has failed (ns).
    pub timeout_ns: Option<u64>,
    /// The time before each attempt (ns).
    pub interval_ns: Option<u64>,
}

impl HealthCheck {
    /// Returns the test of a node that runs `program`, unless there is none.
    pub fn readiness(&self, program: &Program) -> Option<Readiness> {
        let command = match self.test.split_first()? {
            (kind, words @ [_, ..]) if kind == "CMD" => words.to_vec(),
            (kind, words @ [_, ..]) if kind == "CMD-SHELL" => {
                [&["/bin/sh".to_owned(), "-c".to_owned()], words].concat()
            }
            _ => return None,
        };
        let mut program = program.clone();
        program.verbatim.extend(command.iter().cloned());
        Some(Readiness {
            port: None,
            line: None,
            program: Some(Program { command, ..program }),
            is_on_node: true,
            limit_ns: Some(self.timeout_ns.unwrap_or(TIMEOUT_NS)),
            interval_ns: self.interval_ns.unwrap_or(INTERVAL_NS_MAX).min(INTERVAL_NS_MAX),
        })
    }
}
