//! An empty working directory for one test, since commands write below the current directory.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use mettle_testing::Failed;

use super::simulated::{describe, simulator, target};

/// A directory under `target/commands`. It is left in place if its test fails.
pub(super) struct Workspace(PathBuf);

/// The output of a command.
pub(super) struct CommandOutput {
    pub(super) out: String,
    pub(super) err: String,
}

impl Workspace {
    /// Creates the directory, removing any earlier contents.
    pub(super) fn new(name: &str) -> Result<Workspace, Failed> {
        let folder = target().join("commands").join(name.replace(' ', "-"));
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(&folder)?;
        Ok(Workspace(folder))
    }

    /// Returns the command for `cargo sim` with these arguments.
    pub(super) fn command(&self, words: &str) -> Result<Command, Failed> {
        let mut command = Command::new(simulator()?);
        command.args(words.split_whitespace()).current_dir(&self.0).stdin(Stdio::null());
        Ok(command)
    }

    /// Runs `cargo sim` with these arguments, and checks its exit code.
    pub(super) fn run(&self, words: &str, code: i32) -> Result<CommandOutput, Failed> {
        let mut command = self.command(words)?;
        let output = command.output()?;
        if output.status.code() != Some(code) {
            return Err(
                format!("expected exit code {code}: {}", describe(&command, &output)).into()
            );
        }
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(CommandOutput { out: text(&output.stdout), err: text(&output.stderr) })
    }

    pub(super) fn path(&self) -> &std::path::Path {
        &self.0
    }

    /// Returns the contents of a file in the directory, if it exists.
    pub(super) fn read(&self, file: &str) -> Option<String> {
        std::fs::read_to_string(self.0.join(file)).ok()
    }

    /// Writes a file, and creates its directory.
    pub(super) fn write(&self, file: &str, text: &str) -> Result<(), Failed> {
        let path = self.0.join(file);
        std::fs::create_dir_all(path.parent().ok_or("a file has a directory")?)?;
        Ok(std::fs::write(path, text)?)
    }

    /// Removes the directory.
    pub(super) fn remove(self) -> Result<(), Failed> {
        Ok(std::fs::remove_dir_all(self.0)?)
    }
}
