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
    guesses: Mutex<Vec<Guess>>,
    has_guesses: bool,
}

/// What a word is taken for, and what the programs have done with its file.
struct Guess {
    file: FileWord,
    was_opened: bool,
    /// How often it may still be rewritten, unless the system cannot start without it.
    rewrites_left: Option<u32>,
}

/// A word whose meaning was guessed wrongly.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Correction {
    pub(crate) word: String,
    pub(crate) is_input: bool,
    /// Whether the file may yet be a configuration. That shows if the system does not start without it.
    pub(crate) is_tentative: bool,
}

/// A file that a program has read, and rewrites more often than this, is probably its data.
const REWRITES_MAX: u32 = 8;

static CORRECTION: OnceLock<Correction> = OnceLock::new();

/// Applies to the run of this process. The system does not start without the files of the words that are `needed`.
pub(crate) fn apply(pinned: Pinned, words: &[FileWord], needed: &BTreeSet<String>) {
    let guess = |file: &FileWord| Guess {
        file: file.clone(),
        was_opened: false,
        rewrites_left: (!needed.contains(&file.word)).then_some(REWRITES_MAX),
    };
    let guesses = Mutex::new(words.iter().map(guess).collect());
    let policy = Policy { pinned, guesses, has_guesses: !words.is_empty() };
    mettle_libc::set_file_policy(Box::leak(Box::new(policy)));
}

/// Returns the wrong guess at which the run has ended.
pub(crate) fn correction() -> Option<Correction> {
    CORRECTION.get().cloned()
}

impl Guess {
    /// A program expects its inputs to exist, and creates its data. It may rewrite a configuration that it has read.
    fn observe(&mut self, usage: PathUse) -> Option<Correction> {
        let FileWord { word, is_input, is_empty, .. } = &self.file;
        let is_rewrite = *is_input && usage == PathUse::Create;
        let is_refuted = match (*is_input, usage) {
            (true, PathUse::Append) => true,
            (true, PathUse::Create) => !self.was_opened || *is_empty,
            (false, PathUse::Stat | PathUse::Open) => !self.was_opened,
            _ => false,
        };
        if is_refuted || is_rewrite && self.rewrites_left == Some(0) {
            let (word, is_input) = (word.clone(), !is_input);
            return Some(Correction { word, is_input, is_tentative: !is_refuted });
        }
        self.rewrites_left = self.rewrites_left.map(|left| left - u32::from(is_rewrite));
        self.was_opened |= usage != PathUse::Stat;
        None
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
        let concerned = guesses.iter_mut().filter(|it| it.file.paths.iter().any(|it| it == path));
        let correction =
            concerned.filter_map(|guess| guess.observe(usage)).min_by_key(|it| it.is_tentative);
        correction.map(|correction| CORRECTION.get_or_init(|| correction)).is_none()
    }
}
