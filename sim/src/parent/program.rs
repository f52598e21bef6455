//! Which program plays the child: the simulator's own, or a test that runs itself again.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use mettle_server::probe::NAMES;

use crate::error::HarnessError;

/// Makes a child of a test: the words of its command line, which the test harness would not let pass.
const WORDS: &str = "METTLE_SIM_CHILD";
/// Stands between two words.
const BETWEEN: u8 = 0x1f;

/// A program that can play the child, and what the parent has to know of its members.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Program {
    /// The test that runs itself again, by its full name; nothing for the simulator's own program.
    pub(crate) test: Option<&'static str>,
    /// The names of its members' probes.
    pub(crate) probes: &'static [&'static str],
}

impl Program {
    /// `cargo sim`
    pub(crate) const SIMULATOR: Program = Program { test: None, probes: NAMES };

    /// Its start as a child with these words.
    pub(super) fn command(self, program: &Path, words: &[OsString]) -> Command {
        let mut command = Command::new(program);
        // The child derives the commands that it prints from this name.
        command.arg0(std::env::args_os().next().unwrap_or_else(|| program.into()));
        match self.test {
            None => command.args(words),
            Some(test) => command
                .args([test, "--exact", "--include-ignored", "--nocapture"])
                .env(WORDS, words.join(OsStr::from_bytes(&[BETWEEN]))),
        };
        command
    }
}

/// The words for this process, if it is the child of a test.
pub(crate) fn words_of_a_test() -> Option<Vec<OsString>> {
    let words = std::env::var_os(WORDS)?.into_vec();
    Some(words.split(|byte| *byte == BETWEEN).map(|word| OsString::from_vec(word.into())).collect())
}

/// This very program, also when another build has taken its place on the disk meanwhile.
pub(crate) fn myself() -> Result<PathBuf, HarnessError> {
    let running = Path::new("/proc/self/exe");
    if running.exists() {
        return Ok(running.to_owned());
    }
    std::env::current_exe().map_err(|cause| HarnessError::NoProgram { cause })
}
