//! Builds the programs for `pages.py`, which makes each kind of HTML page and uses it in Chromium.

use std::path::Path;
use std::process::Command;

use crate::cargo::{self, target};
use crate::tools::succeeds;

/// Returns whether all pages work. They stay in `TARGET/pages`, with their screenshots.
pub(crate) fn check(root: &Path) -> bool {
    let target = target(root);
    let mut script = Command::new("python3");
    script.arg(root.join("ci/src/pages.py")).arg(target.join("pages"));
    script.args(["debug/mettle", "debug/mettle-check", "sim/mettle-sim"].map(|it| target.join(it)));
    cargo::binaries(root)
        && cargo::output(root, &["sim", "list"]).is_some()
        && succeeds(&mut script)
}
