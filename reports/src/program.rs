//! `program.json`: names the test program that made a report.
//!
//! Only that program contains the system under test. So a command on such a report starts the program, and the test
//! carries out the command instead of its own runs.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};

/// The file's name in a report directory.
pub const FILE: &str = "program.json";

/// The environment variable that carries the command's arguments, which libtest would reject.
pub const ARGUMENTS: &str = "METTLE_ARGUMENTS";
/// Separates the arguments in that variable.
const SEPARATOR: u8 = 0x1f;
/// The environment variable that carries the directory in which the user typed a command.
pub const CALLER_DIRECTORY: &str = "METTLE_CALLER_DIRECTORY";

/// One test of a test program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Program {
    /// The executable.
    pub path: PathBuf,
    /// The full name of the test.
    pub test: String,
    /// The test's working directory.
    pub directory: PathBuf,
}

impl Program {
    /// Returns the command that runs the test with these arguments for Mettle.
    pub fn command(&self, arguments: &[OsString]) -> Command {
        let mut command = Command::new(&self.path);
        command.args([&self.test, "--exact", "--include-ignored", "--nocapture", "--quiet"]);
        command
            .env(ARGUMENTS, arguments.join(OsStr::from_bytes(&[SEPARATOR])))
            .current_dir(&self.directory);
        command
    }

    /// Returns whether the program exists and still has the test. Otherwise libtest would run nothing, and succeed.
    fn has_test(&self) -> io::Result<bool> {
        Ok(self.command(&[]).arg("--list").output()?.stdout.starts_with(self.test.as_bytes()))
    }
}

/// Returns the arguments, if this process was started by [`Program::command`].
pub fn arguments() -> Option<Vec<OsString>> {
    let joined = std::env::var_os(ARGUMENTS)?.into_vec();
    Some(
        joined
            .split(|byte| *byte == SEPARATOR)
            .map(|word| OsString::from_vec(word.into()))
            .collect(),
    )
}

/// Resolves a path among the [`arguments`] against the directory in which the user typed it.
pub fn resolve(path: &Path) -> PathBuf {
    Path::new(&std::env::var_os(CALLER_DIRECTORY).unwrap_or_default()).join(path)
}

/// If an argument after the first is a directory with a `program.json`, lets that program carry out the command, and
/// returns its exit code.
pub fn delegate(arguments: &[OsString]) -> Option<Result<u8, String>> {
    let is_report = |argument: &OsString| Path::new(argument).join(FILE).is_file();
    let at = 1 + arguments.get(1..)?.iter().position(is_report)?;
    let file = Path::new(&arguments[at]).join(FILE);
    let run = || -> io::Result<u8> {
        let program: Program = serde_json::from_str(&mettle_scenarios::file::read_text(&file)?)?;
        if !program.has_test().unwrap_or(false) {
            let (path, test) = (program.path.display(), &program.test);
            return Err(io::Error::other(format!(
                "{path} is gone, or has no test `{test}`: run `cargo test` again"
            )));
        }
        // The test has its own working directory.
        let mut arguments = arguments.to_vec();
        arguments[at] = std::fs::canonicalize(&arguments[at])?.into();
        let status =
            program.command(&arguments).env(CALLER_DIRECTORY, std::env::current_dir()?).status()?;
        status
            .code()
            .map(|code| code as u8)
            .ok_or_else(|| io::Error::other(format!("the test ended with {status}")))
    };
    Some(run().map_err(|error| format!("{}: {error}", file.display())))
}
