//! Tests the promise that what follows the last release's manual keeps working.

use std::fs;
use std::path::Path;

use super::{blocks, console, pages};
use crate::releases::{RELEASES, export};
use crate::tools::directory;
use crate::{cargo, tidy};

/// Where the last release has its example crates.
const EXAMPLES: &str = "sim/examples";

/// The texts in the last release's examples that differ today, each with its replacement. Unless a comment says
/// otherwise, each is a step of `CHANGELOG.md`.
const STEPS: &[(&str, &str)] = &[
    // The call still works, and tests make it. The copies of the blocks rely on the default.
    (".isolated()", ""),
    // A test of the register quotes the words of a failure, which are not promised.
    ("\" s  power_loss\"", "\"fault: power loss\""),
];

/// Returns whether the release's Rust, TOML, console examples and example crates work with the current code.
pub(crate) fn check(root: &Path) -> bool {
    let commit = RELEASES.last().expect("there is a release");
    let release = directory(root, &format!("manual-{commit}"));
    if !export(root, commit, &release) || !cargo::binaries(root) {
        return false;
    }
    let crates = cargo::EXAMPLES.map(|(name, profile)| {
        let copy = release.join(EXAMPLES).join(name);
        crate::reported(adopt(&root.join("examples").join(name), &copy))
            && cargo::test_example(root, &copy, profile)
    });
    crate::reported(check_pages(root, &release)) && crates == [true; 3]
}

fn check_pages(root: &Path, release: &Path) -> Result<(), String> {
    let mut pages = pages(release).map_err(|error| error.to_string())?;
    for page in &mut pages {
        page.text = with_steps(&page.text);
    }
    let mut problems = blocks::problems(root, &pages);
    // The words of the output are not promised.
    let console = console::run(root, &pages, console::Compare::ExitCodes);
    problems.extend(console.err().map(|error| error.to_string()));
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
}

fn with_steps(text: &str) -> String {
    STEPS.iter().fold(text.to_owned(), |text, (old, new)| text.replace(old, new))
}

/// Applies the steps to a released example. Gives it the current manifest and lock file, and so the dependencies that
/// `cargo ci example` builds.
fn adopt(current: &Path, copy: &Path) -> Result<(), String> {
    let copy_files = || {
        for source in tidy::files(copy, "rs").iter().map(|file| copy.join(file)) {
            fs::write(&source, with_steps(&fs::read_to_string(&source)?))?;
        }
        fs::copy(current.join("Cargo.lock"), copy.join("Cargo.lock"))?;
        let manifest = fs::read_to_string(current.join("Cargo.toml"))?;
        let path = format!("path = \"{}/..", current.display());
        fs::write(copy.join("Cargo.toml"), manifest.replace("path = \"..", &path))
    };
    copy_files().map_err(|error| format!("cannot prepare {}: {error}", copy.display()))
}
