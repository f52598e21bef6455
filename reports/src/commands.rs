//! The follow-up commands that a report suggests.

use std::path::Path;

use serde::{Deserialize, Serialize};

/// Shell commands for investigating a run. One that does not apply is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commands {
    /// The command that reproduces the run.
    pub again: String,
    /// The command that searches for the smallest run with the same failure.
    pub shrink: String,
    /// The command that finds when the failure became inevitable, and which faults caused it.
    pub why: String,
    /// The command that replays the recorded plan. The caller appends the options that select what to show.
    pub replay: String,
    /// The command that tells whether a change has fixed the failure.
    pub verify: String,
}

impl Commands {
    /// Returns the commands of `tool`, such as `mettle`, for a report.
    pub fn of(tool: &str, report: &Path) -> Commands {
        let [shrink, why, replay, verify] = ["shrink", "why", "replay", "verify"]
            .map(|verb| format!("{tool} {verb} {}", quoted(report)));
        Commands { again: replay.clone(), shrink, why, replay, verify }
    }
}

/// Quotes a word for the shell, if it needs that.
pub fn shell_word(word: &str) -> String {
    shlex::Quoter::new().allow_nul(true).quote(word).expect("only a NUL is an error").into_owned()
}

/// Quotes a path as one argument that cannot be mistaken for an option.
pub fn quoted(path: &Path) -> String {
    let path = path.to_string_lossy();
    shell_word(&format!("{}{path}", if path.starts_with('-') { "./" } else { "" }))
}
