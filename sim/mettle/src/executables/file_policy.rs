//! Which real files the programs of a run see, and which words of their commands stand for one.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};

use mettle_kernel::{FilePolicy, PathUse};
use mettle_scenarios::system::FileWord;
use serde::{Deserialize, Serialize};

/// What makes the real files look as they did in a report's run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Pinned {
    /// The files that have been added since to the directories that it listed.
    pub(crate) added: BTreeSet<PathBuf>,
    pub(crate) valid_bytecode: BTreeSet<PathBuf>,
}

struct Policy {
    pinned: Pinned,
    /// Each guess, and whether a program has opened its file.
    guesses: Mutex<Vec<(FileWord, bool)>>,
    has_guesses: bool,
}

static CORRECTION: OnceLock<(String, bool)> = OnceLock::new();

/// Applies to the run of this process.
pub(crate) fn apply(pinned: Pinned, words: &[FileWord]) {
    let guesses = Mutex::new(words.iter().map(|word| (word.clone(), false)).collect());
    let policy = Policy { pinned, guesses, has_guesses: !words.is_empty() };
    mettle_libc::set_file_policy(Box::leak(Box::new(policy)));
}

/// Returns the word at whose wrong guess the run has ended, and whether it is an input.
pub(crate) fn correction() -> Option<(String, bool)> {
    CORRECTION.get().cloned()
}

/// A program expects its inputs to exist, and creates its data. It may rewrite a configuration that it has read.
fn is_refuted(guess: &FileWord, was_opened: bool, usage: PathUse) -> bool {
    match (guess.is_input, usage) {
        (true, PathUse::Append) => true,
        (true, PathUse::Create) => !was_opened || guess.is_empty,
        (false, PathUse::Stat | PathUse::Open) => !was_opened,
        _ => false,
    }
}

impl FilePolicy for Policy {
    fn hides(&self, real: &Path) -> bool {
        // Installed programs have many files, and no results of Mettle.
        let is_installed = real.starts_with("/usr") && !real.iter().any(|name| name == "src");
        self.pinned.added.contains(real) || !is_installed && mettle_output::is_output(real)
    }

    fn is_valid_bytecode(&self, real: &Path) -> bool {
        self.pinned.valid_bytecode.contains(real)
    }

    fn watches_paths(&self) -> bool {
        self.has_guesses
    }

    fn allows(&self, path: &[u8], usage: PathUse) -> bool {
        let path = Path::new(OsStr::from_bytes(path));
        let mut guesses = self.guesses.lock().unwrap_or_else(PoisonError::into_inner);
        for (guess, was_opened) in
            guesses.iter_mut().filter(|(it, _)| it.paths.iter().any(|it| it == path))
        {
            if is_refuted(guess, *was_opened, usage) {
                CORRECTION.get_or_init(|| (guess.word.clone(), !guess.is_input));
                return false;
            }
            *was_opened |= usage != PathUse::Stat;
        }
        true
    }
}
