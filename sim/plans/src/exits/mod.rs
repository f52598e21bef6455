//! Decides what a process's exit reports. A fault explains only an exit that reports the fault's own error.
//!
//! | module | purpose |
//! |---|---|
//! | `output` | finds the fatal message in a process's output |
//! | `log_line` | reads the level and the message of a line |
//! | `panics` | recognizes the panics and uncaught exceptions of each runtime |
//! | `disk_error` | matches a message with the errors that the process has received |

mod disk_error;
mod log_line;
mod output;
mod panics;
#[cfg(test)]
mod tests;

pub use disk_error::{DiskError, reported_disk_error};
pub use output::{Ending, FatalMessage, Output};

/// Returns whether `message` has one of these phrases, in any letter case.
pub fn mentions(message: &str, phrases: &[&str]) -> bool {
    let message = message.to_ascii_lowercase();
    phrases.iter().any(|it| message.contains(&it.to_ascii_lowercase()))
}
