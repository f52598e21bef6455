//! Tests the examples of the manual, and those of the last release's manual against today's code.
#![allow(clippy::print_stderr, reason = "command-line output")]

mod blocks;
mod console;
pub(crate) mod promise;

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::cargo;

/// A page of the manual.
struct Page {
    path: PathBuf,
    text: String,
}

/// Reads the README and the guides of the checkout at `root`.
fn pages(root: &Path) -> io::Result<Vec<Page>> {
    let mut paths = vec![root.join("README.md")];
    for directory in ["docs", "docs/mettled", "docs/contributing"].map(|it| root.join(it)) {
        // An earlier release may lack one.
        for entry in fs::read_dir(directory).into_iter().flatten() {
            paths.push(entry?.path());
        }
    }
    paths.retain(|path| path.extension().is_some_and(|it| it == "md"));
    paths.sort();
    paths.into_iter().map(|path| Ok(Page { text: fs::read_to_string(&path)?, path })).collect()
}

/// Builds the binaries and runs the console examples. Returns whether all behaved as quoted.
pub(crate) fn check(root: &Path) -> bool {
    let run = || console::run(root, &pages(root)?, console::Compare::Output);
    cargo::binaries(root) && crate::reported(run().map_err(|error| format!("manual: {error}")))
}
