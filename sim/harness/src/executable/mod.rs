//! Servers that run as unmodified executables: which programs the user chose, and what a run can ask of them.
//!
//! The choice holds for the whole process, and is no part of a plan. So one plan can run on several releases.

pub(crate) mod probes;
mod record;
pub(crate) mod support;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use clap::Args;
use serde::{Deserialize, Serialize};

pub use record::Record;

use crate::error::HarnessError;

static SELECTED: OnceLock<Executables> = OnceLock::new();

/// The largest `--server-file`.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The executables that the members run
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[command(next_help_heading = "Test an executable, such as etcd, instead of the built-in server")]
#[serde(default)]
pub struct Executables {
    /// The members' program; if repeated, m1 runs the first, m2 the second, and so on in turn
    #[arg(long, value_name = "PATH")]
    pub(crate) server: Vec<PathBuf>,
    /// The program to which the action swap_server upgrades a member
    #[arg(long, value_name = "PATH", requires = "server")]
    pub(crate) swap_server: Option<PathBuf>,
    /// Pass this flag to every member; can be repeated
    #[arg(long, value_name = "FLAG", requires = "server", allow_hyphen_values = true)]
    pub(crate) server_flag: Vec<String>,
    /// Give every member this file, as /etc/server/NAME; can be repeated
    #[arg(long, value_name = "PATH", requires = "server")]
    pub(crate) server_file: Vec<PathBuf>,
    /// Keep only what POSIX promises through a power loss, instead of what ext4 does
    #[arg(long, requires = "server")]
    pub(crate) strict_posix: bool,
}

/// Returns the executables that this process tests, or `None` for the built-in server.
pub fn selected() -> Option<&'static Executables> {
    SELECTED.get()
}

/// Returns whether the members run inside this process, where the harness can configure and observe their code.
pub(crate) fn is_in_process() -> bool {
    cfg!(madsim) && selected().is_none()
}

pub(crate) fn has_peer_tls() -> bool {
    selected().is_some_and(|it| it.has_flag("peer-auto-tls") || it.has_flag("peer-cert-file"))
}

/// Gives the peer URLs in `text` the scheme that the members use.
#[cfg(madsim)]
pub(crate) fn with_peer_tls(text: &str) -> String {
    if has_peer_tls() { text.replace("http://", "https://") } else { text.to_owned() }
}

impl Executables {
    /// Makes this process test these executables, if there are any. Only the first choice counts.
    pub fn select(&self) -> Result<(), HarnessError> {
        let mut found = self.clone();
        for program in found.server.iter_mut().chain(&mut found.swap_server) {
            *program = find(program)?;
        }
        for file in &mut found.server_file {
            let failed = |cause| HarnessError::Path { path: file.clone(), cause };
            let metadata = std::fs::metadata(&file).map_err(failed)?;
            if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
                return Err(failed(std::io::Error::other("expected a file of at most 1 MiB")));
            }
            *file = std::path::absolute(&file).map_err(failed)?;
        }
        if !found.server.is_empty() {
            SELECTED.get_or_init(|| found);
        }
        Ok(())
    }

    /// Returns the command-line arguments that make the same choice.
    pub fn args(&self) -> Vec<OsString> {
        let paths = [
            ("--server", &self.server[..]),
            ("--swap-server", self.swap_server.as_slice()),
            ("--server-file", &self.server_file[..]),
        ];
        let paths = paths
            .into_iter()
            .flat_map(|(flag, all)| all.iter().flat_map(move |it| [flag.into(), it.into()]));
        let flags = self.server_flag.iter().map(|flag| format!("--server-flag={flag}").into());
        paths.chain(flags).chain(self.strict_posix.then(|| "--strict-posix".into())).collect()
    }

    /// Returns the file name of the first program.
    pub fn name(&self) -> String {
        let name = self.server.first().and_then(|it| it.file_name());
        name.unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Returns the programs, and the files that they are given.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.server.iter().chain(&self.swap_server).chain(&self.server_file)
    }

    pub(crate) fn has_flag(&self, name: &str) -> bool {
        self.server_flag.iter().any(|it| it.trim_start_matches('-').split('=').next() == Some(name))
    }

    /// Returns whether `--auth-token` selects JWTs. The plan's `signed_tokens` does not apply.
    pub(crate) fn has_jwt(&self) -> bool {
        self.has_flag("auth-token") && self.server_flag.iter().any(|it| it.contains("jwt,"))
    }

    /// Returns the program with the command `snapshot restore`.
    pub(crate) fn restore_tool(&self) -> Option<PathBuf> {
        let server = self.server.first()?;
        if self.name().starts_with("mettled") {
            return Some(server.clone());
        }
        ["etcdutl", "etcdctl"]
            .map(|it| server.with_file_name(it))
            .into_iter()
            .find(|it| it.is_file())
    }
}

/// Returns the absolute path of a program, which may be a bare name on `PATH`.
fn find(program: &Path) -> Result<PathBuf, HarnessError> {
    let is_bare = program.components().count() == 1 && !program.is_file();
    let directories = std::env::var_os("PATH").filter(|_| is_bare).unwrap_or_default();
    let found =
        std::env::split_paths(&directories).map(|it| it.join(program)).find(|it| it.is_file());
    let path = found.as_deref().unwrap_or(program);
    let absolute = match std::fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => std::path::absolute(path),
        Ok(_) => Err(std::io::Error::other("not a file")),
        Err(cause) => Err(cause),
    };
    absolute.map_err(|cause| HarnessError::NoServer { path: program.to_owned(), cause })
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn the_arguments_repeat_the_choice() {
        let words = "--server a --server b --swap-server c --server-file k --server-flag=--peer-auto-tls --strict-posix";
        let command = Executables::augment_args(clap::Command::new("sim").no_binary_name(true));
        let chosen =
            Executables::from_arg_matches(&command.get_matches_from(words.split(' '))).unwrap();
        assert_eq!(chosen.args().join(" ".as_ref()), words);
        assert!(chosen.has_flag("peer-auto-tls") && !chosen.has_flag("peer"));
    }
}
