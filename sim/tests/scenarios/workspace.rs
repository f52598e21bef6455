//! A workspace for one trial: the simulator takes it for the root, and writes nowhere else.
//!
//! Commands such as `new`, `same` and `planted --starts` write below the working folder. So trials that run
//! side by side need a working folder each.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use libtest_mimic::Failed;

use super::simulated::{root, simulator, told};

/// The scenarios that a workspace begins with. Each one is cheap.
const SCENARIOS: [&str; 3] = ["smoke/basic-1", "smoke/basic-3", "planted/ack-before-durable"];

/// A folder below `target/commands`. It stays when its trial fails.
pub(super) struct Workspace(PathBuf);

/// What a command has said.
pub(super) struct Said {
    /// Its standard output.
    pub(super) out: String,
    /// Its standard error.
    pub(super) err: String,
}

impl Workspace {
    /// Makes the folder anew.
    pub(super) fn new(name: &str) -> Result<Workspace, Failed> {
        let folder = root().join("target/commands").join(name.replace(' ', "-"));
        let _ = std::fs::remove_dir_all(&folder);
        for scenario in SCENARIOS {
            let file = format!("scenarios/{scenario}.toml");
            let copy = folder.join(&file);
            std::fs::create_dir_all(copy.parent().ok_or("a scenario lies in a folder")?)?;
            std::fs::copy(root().join(file), copy)?;
        }
        std::fs::write(folder.join("Cargo.toml"), "[workspace]\n")?;
        Ok(Workspace(folder))
    }

    /// Runs the words that follow `cargo sim`. The command has to end with this exit code.
    pub(super) fn run(&self, words: &str, code: i32) -> Result<Said, Failed> {
        let mut command = Command::new(simulator()?);
        command.args(words.split_whitespace()).current_dir(&self.0).stdin(Stdio::null());
        let output = command.output()?;
        if output.status.code() != Some(code) {
            return Err(format!("the exit code is not {code}: {}", told(&command, &output)).into());
        }
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ok(Said { out: text(&output.stdout), err: text(&output.stderr) })
    }

    /// The text of a file, if a command has written it.
    pub(super) fn read(&self, file: &str) -> Option<String> {
        std::fs::read_to_string(self.0.join(file)).ok()
    }

    /// Removes the folder.
    pub(super) fn remove(self) -> Result<(), Failed> {
        Ok(std::fs::remove_dir_all(self.0)?)
    }
}
