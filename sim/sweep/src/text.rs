//! Formats numbers, paths and commands.

use mettle_reports::commands::shell_word;
use std::io;
use std::path::{Component, Path, PathBuf};

use twox_hash::XxHash3_128;

/// Formats a number with a noun in the singular or plural: `1 run`, `2 runs`.
pub fn count(number: u64, noun: &str) -> String {
    mettle_checker::display::count(number as usize, noun)
}

/// Returns a hash as 32 hex digits.
pub fn digest(bytes: &[u8]) -> String {
    format!("{:032x}", XxHash3_128::oneshot(bytes))
}

/// Returns a command that can be pasted into a shell.
pub fn command_line(program: &str, words: impl Iterator<Item = std::ffi::OsString>) -> String {
    words.fold(program.to_owned(), |line, word| line + " " + &shell_word(&word.to_string_lossy()))
}

/// Returns the relative path from one directory to another, such as `../../shrunk/x`.
pub fn relative_path(from: &Path, to: &Path) -> io::Result<PathBuf> {
    let from = std::path::absolute(from)?;
    let to = std::path::absolute(to)?;
    let shared = from.components().zip(to.components()).take_while(|(one, other)| one == other);
    let shared = shared.count();
    let up = from.components().skip(shared).map(|_| Component::ParentDir);
    Ok(up.chain(to.components().skip(shared)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relative_path_goes_through_the_common_ancestor() {
        let path = relative_path(Path::new("target/reports/x-7"), Path::new("target/shrunk/x-7"));
        assert_eq!(path.unwrap(), Path::new("../../shrunk/x-7"));
    }
}
