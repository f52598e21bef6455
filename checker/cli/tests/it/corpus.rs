//! Histories that other projects recorded, with their verdicts. They are not part of this repository.

use std::path::{Path, PathBuf};

use mettle_testing::Need;

/// The directory of those histories.
pub(crate) const CORPUS: Need = Need {
    what: "the recorded histories in ../shared/histories",
    is_met: || recorded("").is_dir(),
    is_installed_by_ci: false,
};

/// A part of the corpus.
pub(crate) fn recorded(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared/histories").join(name)
}
