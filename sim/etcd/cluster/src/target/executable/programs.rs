//! The programs that the user chose as the server, and what their flags imply.

use mettle_world::disk::Profile;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Args;
use mettle_excuses::Release;
use serde::{Deserialize, Serialize};

use crate::error::HarnessError;

/// The largest `--server-file`.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The executables that the members run
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[command(next_help_heading = "Test an executable, such as etcd, instead of the built-in server")]
#[serde(default)]
pub struct Programs {
    /// The members' program; if repeated, m1 runs the first, m2 the second, and so on in turn
    #[arg(long, value_name = "PATH")]
    pub(crate) server: Vec<PathBuf>,
    /// The program to which the action swap_server upgrades a member
    #[arg(long, value_name = "PATH", requires = "server")]
    pub(crate) swap_server: Option<PathBuf>,
    /// Pass this flag to every member; can be repeated
    #[arg(long, value_name = "FLAG", requires = "server", allow_hyphen_values = true)]
    pub(crate) server_flag: Vec<String>,
    /// Set this environment variable for every member, such as GOGC=off; can be repeated
    #[arg(long, value_name = "NAME=VALUE", requires = "server", value_parser = assignment)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) server_env: Vec<String>,
    /// Give every member this file, as /etc/server/NAME; can be repeated
    #[arg(long, value_name = "PATH", requires = "server")]
    pub(crate) server_file: Vec<PathBuf>,
    /// What a power loss keeps: journalled (as ext4 does), posix or unordered [default: journalled]
    #[arg(long, value_name = "PROFILE", requires = "server", value_parser = mettle_sweep::flags::file_system)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) file_system: Option<Profile>,
    /// How the reports of 34267410 say `unordered`.
    #[arg(skip)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) strict_posix: bool,
    /// Hold no thread, even if the scenario has `hold_threads`
    #[arg(long, requires = "server")]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) no_holds: bool,
}

fn assignment(text: &str) -> Result<String, &'static str> {
    let is_valid = text.split_once('=').is_some_and(|(name, _)| !name.is_empty());
    is_valid.then(|| text.to_owned()).ok_or("expected NAME=VALUE, such as GOGC=off")
}

/// Gives the peer URLs in `text` the scheme `https`, if `has_tls`.
#[cfg(madsim)]
pub(crate) fn with_tls(text: &str, has_tls: bool) -> String {
    if has_tls { text.replace("http://", "https://") } else { text.to_owned() }
}

impl Programs {
    /// Returns the same choice with absolute paths, or `None` if it names no program.
    pub fn find(&self) -> Result<Option<Programs>, HarnessError> {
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
        Ok(Some(found).filter(|it| !it.server.is_empty()))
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
        let variables = self.server_env.iter().map(|it| format!("--server-env={it}").into());
        paths
            .chain(flags)
            .chain(variables)
            .chain(
                self.file_system()
                    .map(|profile| mettle_sweep::flags::file_system_option(profile).into()),
            )
            .chain(self.no_holds.then(|| "--no-holds".into()))
            .collect()
    }

    /// Returns the file system that the user has chosen.
    pub(crate) fn file_system(&self) -> Option<Profile> {
        self.file_system.or(self.strict_posix.then_some(Profile::Unordered))
    }

    /// Returns the file name of the first program.
    pub fn name(&self) -> String {
        let name = self.server.first().and_then(|it| it.file_name());
        name.unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Returns whether every program is Mettle's server, going by its file name. Its version is that of etcd's API.
    pub(crate) fn are_mettle(&self) -> bool {
        let mut names = self.server.iter().chain(&self.swap_server).filter_map(|it| it.file_name());
        names.all(|it| it.to_string_lossy().starts_with("mettled"))
    }

    /// Returns whether all members always run the same `mettled`. Of two, one is from another release, which may not
    /// have made this one's promises.
    pub(crate) fn are_one_mettled(&self) -> bool {
        let mut programs = self.server.iter().chain(&self.swap_server);
        self.are_mettle() && programs.all(|program| *program == self.server[0])
    }

    /// Returns whether `--log-outputs` sends the log only to places that the simulator does not read.
    pub(crate) fn hides_log(&self) -> bool {
        let is_captured = |output: &str| ["default", "stderr", "stdout"].contains(&output);
        self.setting("log-outputs").is_some_and(|outputs| !outputs.split(',').any(is_captured))
    }

    /// Returns the programs, and the files that they are given.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.server.iter().chain(&self.swap_server).chain(&self.server_file)
    }

    /// Returns the release of one of the programs, if it is etcd.
    pub(crate) fn release(&self, program: &Path) -> Option<Release> {
        if self.are_mettle() { None } else { super::release::of(program) }
    }

    /// Returns the release of each program.
    pub(crate) fn releases(&self) -> Vec<Option<Release>> {
        self.server.iter().chain(&self.swap_server).map(|it| self.release(it)).collect()
    }

    /// Returns the names and values of `--server-env`.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (&str, &str)> {
        self.server_env.iter().filter_map(|it| it.split_once('='))
    }

    pub(crate) fn has_flag(&self, name: &str) -> bool {
        self.server_flag.iter().any(|it| it.trim_start_matches('-').split('=').next() == Some(name))
    }

    /// Returns the value that `--server-flag` or `--server-env` gives one of etcd's settings.
    pub(crate) fn setting(&self, name: &str) -> Option<&str> {
        let value_at = |index: usize| {
            let flag = self.server_flag[index].strip_prefix('-')?.trim_start_matches('-');
            match flag.strip_prefix(name)? {
                "" => self.server_flag.get(index + 1).map(String::as_str),
                rest => rest.strip_prefix('='),
            }
        };
        let variable = super::settings::variable(name);
        let assigned = self.variables().filter(|(name, _)| *name == variable).last();
        (0..self.server_flag.len()).rev().find_map(value_at).or(assigned.map(|(_, value)| value))
    }

    pub(crate) fn has_peer_tls(&self) -> bool {
        self.has_flag("peer-auto-tls") || self.has_flag("peer-cert-file")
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
    let found = is_bare.then(|| which::which(program).ok()).flatten();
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
        let words = "--server a --server b --swap-server c --server-file k --server-flag=--peer-auto-tls --server-env=A=b --file-system=unordered";
        let command = Programs::augment_args(clap::Command::new("sim").no_binary_name(true));
        let chosen =
            Programs::from_arg_matches(&command.get_matches_from(words.split(' '))).unwrap();
        assert_eq!(chosen.args().join(" ".as_ref()), words);
        assert!(chosen.has_flag("peer-auto-tls") && !chosen.has_flag("peer"));
    }

    #[test]
    fn a_setting_comes_from_the_last_flag_or_else_from_a_variable() {
        let chosen = Programs {
            server_flag: ["--max-wals=1", "-max-wals", "2", "--wal-dirs=x"].map(Into::into).into(),
            server_env: vec!["ETCD_WAL_DIR=log".into()],
            ..Programs::default()
        };
        let values = ["max-wals", "wal-dir", "max"].map(|name| chosen.setting(name));
        assert_eq!(values, [Some("2"), Some("log"), None]);
    }
}
