//! Checks that the lock files of nested workspaces are up to date.
//!
//! `cargo build` in the root ignores them, so they go stale when a crate that they depend on gains a dependency.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{Finding, Source};
use crate::cargo;

pub(super) fn check(root: &Path, sources: &[Source]) -> Vec<Finding> {
    let is_current = |directory: &PathBuf| {
        let manifest = directory.join("Cargo.toml");
        let manifest = manifest.to_string_lossy();
        let args = ["update", "--quiet", "--workspace", "--locked", "--manifest-path", &*manifest];
        cargo::output(root, &args).is_some()
    };
    let old = workspaces(root, sources).into_iter().filter(|directory| !is_current(directory));
    old.map(|directory| {
        let directory = directory.display();
        let remedy = format!("cargo update --workspace --manifest-path {directory}/Cargo.toml");
        Finding {
            place: format!("{directory}/Cargo.lock"),
            what: format!("is out of date: {remedy}"),
        }
    })
    .collect()
}

/// Returns the directories under `root` whose manifest has a `[workspace]` table.
fn workspaces(root: &Path, sources: &[Source]) -> BTreeSet<PathBuf> {
    let directories = sources.iter().flat_map(|source| Path::new(&source.path).ancestors().skip(1));
    let directories: BTreeSet<&Path> =
        directories.filter(|directory| *directory != Path::new("")).collect();
    let is_workspace = |directory: &&Path| {
        let manifest = std::fs::read_to_string(root.join(directory).join("Cargo.toml"));
        manifest.is_ok_and(|text| text.lines().any(|line| line.trim() == "[workspace]"))
    };
    directories.into_iter().filter(is_workspace).map(Path::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_workspaces_are_found_and_the_root_is_not() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the root");
        let found = workspaces(root, &crate::tidy::sources(root));
        let found: Vec<String> = found.iter().map(|it| it.display().to_string()).collect();
        assert!(found.contains(&"checker/fuzz".to_owned()), "{found:?}");
        assert!(!found.contains(&"checker".to_owned()), "{found:?}");
    }
}
