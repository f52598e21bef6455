//! Selects the executable for child processes: the simulator binary, or a test binary that re-executes itself.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use mettle_reports::program;
use mettle_server::probe::NAMES;

use crate::error::HarnessError;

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
    pub(super) fn command(self, path: &Path, arguments: &[OsString]) -> Command {
        let mut command = Command::new(path);
        if let Some(test) = self.test {
            let (path, test, directory) = (path.into(), test.into(), ".".into());
            command = program::Program { path, test, directory }.command(arguments);
        } else {
            command.args(arguments);
        }
        // The child derives the commands that it prints from this name.
        command.arg0(std::env::args_os().next().unwrap_or_else(|| path.into()));
        command
    }
}

/// Returns a path to the running executable. On Linux it stays valid if a rebuild replaces the file.
pub(crate) fn current_binary() -> Result<PathBuf, HarnessError> {
    let running = Path::new("/proc/self/exe");
    if running.exists() {
        return Ok(running.to_owned());
    }
    std::env::current_exe().map_err(|cause| HarnessError::NoProgram { cause })
}
