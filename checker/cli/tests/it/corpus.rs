//! Locates the corpus: histories with known verdicts from other projects, stored outside this repository.

use std::path::{Path, PathBuf};

use mettle_testing::Need;

/// Declares the corpus as a prerequisite of the tests that read it.
pub(crate) const CORPUS: Need = Need {
    what: "recorded histories in the directory that METTLE_HISTORIES names",
    is_met: || recorded("").is_dir(),
    is_installed_by_ci: false,
};

/// Returns the path of `name` in the corpus.
pub(crate) fn recorded(name: &str) -> PathBuf {
    Path::new(&std::env::var_os("METTLE_HISTORIES").unwrap_or_default()).join(name)
}
