//! Selects the executable for child processes: the simulator binary, or a test binary that re-executes itself.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use mettle_server::probe::NAMES;

use crate::error::HarnessError;

/// Environment variable that marks a test process as a child. It carries the arguments, which libtest would reject.
const CHILD_ARGS: &str = "METTLE_SIM_CHILD";
/// Separator between the arguments in that variable.
const SEPARATOR: u8 = 0x1f;

/// The kind of child process, and the probe names of the server that it simulates.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Program {
    /// Full name of the test to re-execute; `None` for the simulator binary.
    pub(crate) test: Option<&'static str>,
    /// The server's probe names, needed to validate scenarios and plans.
    pub(crate) probes: &'static [&'static str],
}

impl Program {
    /// The simulator binary, with Mettle's server.
    pub(crate) const SIMULATOR: Program = Program { test: None, probes: NAMES };

    /// Builds the command that starts a child with these arguments.
    pub(super) fn command(self, program: &Path, words: &[OsString]) -> Command {
        let mut command = Command::new(program);
        // The child derives the commands that it prints from this name.
        command.arg0(std::env::args_os().next().unwrap_or_else(|| program.into()));
        match self.test {
            None => command.args(words),
            Some(test) => command
                .args([test, "--exact", "--include-ignored", "--nocapture"])
                .env(CHILD_ARGS, words.join(OsStr::from_bytes(&[SEPARATOR]))),
        };
        command
    }
}

/// Returns this process's child arguments, if a test started it as a child.
pub(crate) fn test_child_args() -> Option<Vec<OsString>> {
    let words = std::env::var_os(CHILD_ARGS)?.into_vec();
    Some(
        words
            .split(|byte| *byte == SEPARATOR)
            .map(|word| OsString::from_vec(word.into()))
            .collect(),
    )
}

/// Returns a path to the running executable. On Linux it stays valid if a rebuild replaces the file.
pub(crate) fn current_binary() -> Result<PathBuf, HarnessError> {
    let running = Path::new("/proc/self/exe");
    if running.exists() {
        return Ok(running.to_owned());
    }
    std::env::current_exe().map_err(|cause| HarnessError::NoProgram { cause })
}
