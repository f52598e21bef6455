//! Locates the corpus: histories with known verdicts from other projects, stored outside this repository.

use std::path::{Path, PathBuf};

use mettle_testing::Need;

/// The requirement that the corpus is present.
pub(crate) const CORPUS: Need = Need {
    what: "the recorded histories in ../shared/histories",
    is_met: || recorded("").is_dir(),
    is_installed_by_ci: false,
};

/// Returns the path of `name` in the corpus.
pub(crate) fn recorded(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared/histories").join(name)
}
