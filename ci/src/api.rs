//! Runs the program in `ci/api`, which compares the current interfaces with those of each release.
#![allow(clippy::print_stderr, reason = "command-line output")]

use std::path::{Path, PathBuf};

use crate::cargo::{self, cargo, target};
use crate::releases::{RELEASES, export};
use crate::tools::succeeds;

/// The program is a workspace of its own, which keeps its dependencies out of the default build.
pub(crate) const MANIFEST: &str = "ci/api/Cargo.toml";

/// The tests that fail if a generated file that the comparison reads is out of date.
const GENERATED: [&str; 3] = [
    "the_schema_is_current",
    "the_page_of_guarantees_is_current",
    "the_page_of_long_names_is_current",
];

/// Returns whether every released interface is intact.
pub(crate) fn check(root: &Path) -> bool {
    let releases: Option<Vec<_>> = RELEASES.iter().map(|commit| unpacked(root, commit)).collect();
    let Some(releases) = releases else { return false };
    let gate = |action: &str| {
        let mut gate = cargo(root);
        gate.args([action, "--quiet", "--locked", "--manifest-path", MANIFEST]);
        gate.arg("--target-dir").arg(target(root));
        gate
    };
    let test = ["test", "--quiet", "--lib", "--"];
    cargo::run(root, "generated files", &[&test[..], &GENERATED].concat())
        & succeeds(gate("clippy").args(["--all-targets", "--", "-D", "warnings"]))
        & succeeds(&mut gate("test"))
        & succeeds(gate("run").arg("--").arg(target(root)).arg(root).args(releases))
}

/// Returns a directory that has the files of `commit` in `source/`.
fn unpacked(root: &Path, commit: &str) -> Option<PathBuf> {
    let directory = target(root).join("api").join(commit);
    let (partial, source) = (directory.join("partial"), directory.join("source"));
    if source.is_dir()
        || (export(root, commit, &partial) && std::fs::rename(partial, source).is_ok())
    {
        return Some(directory);
    }
    anstream::eprintln!("ci: cannot unpack commit {commit}; a shallow clone does not have it");
    None
}
