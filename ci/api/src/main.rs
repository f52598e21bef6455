//! `cargo ci all api`: compares the interfaces of a workspace with those of its releases. See docs/testing.md.
//!
//! `cargo-semver-checks` is not used, because it misses changed types and re-exports between crates. The JSON format of
//! rustdoc is unstable, so a new toolchain may need new versions in this crate's manifest.

mod attributes;
#[allow(dead_code, reason = "only its grammar is needed")]
#[path = "../../../sim/mettle/src/tools/arguments.rs"]
mod cargo_mettle;
mod commands;
mod crates;
mod exports;
mod futures;
mod json;
mod names;
mod rust;
mod schema;
mod shapes;
mod signatures;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, bail};

use crates::Crates;
use tree::{Build, Tree};

/// Stands in for the type that `cargo_mettle` imports.
type FileSystem = serde_json::Value;

const USAGE: &str = "usage: mettle-api-gate TARGET_DIR WORKSPACE RELEASE…
Each RELEASE is a directory with the release's files in source/. The newest comes last.";

fn main() -> Result<ExitCode> {
    let paths: Vec<PathBuf> =
        std::env::args_os().skip(1).map(std::path::absolute).collect::<Result<_, _>>()?;
    let [target, workspace, _, ..] = &paths[..] else { bail!(USAGE) };
    let current = Tree::current(workspace, target);
    let releases: Vec<Tree> = paths[2..].iter().map(|it| Tree::release(it, target)).collect();
    let mut findings = BTreeSet::new();
    for build in [Build::Plain, Build::Simulated] {
        let new = current.document(build)?;
        for (index, release) in releases.iter().enumerate() {
            let old = release.document(build)?;
            let mut found = compare(&old, &new, index + 1 == releases.len())?;
            if build == Build::Plain {
                found.extend(release.missing_targets(&current)?);
                found.extend(schema::compare(&release.source, workspace)?);
                found.extend(names::compare(&release.source, workspace, &new)?);
            }
            for finding in found.into_iter().filter(|it| findings.insert(it.clone())) {
                println!("{}, {} build: {finding}", release.name(), build.name());
            }
        }
    }
    if findings.is_empty() {
        println!("api: ok");
        return Ok(ExitCode::SUCCESS);
    }
    println!("api: {} findings; see docs/contributing.md#compatibility-promises", findings.len());
    Ok(ExitCode::FAILURE)
}

/// Compares everything that rustdoc describes. A type is new only if the newest release lacks it.
fn compare(old: &Crates, new: &Crates, is_newest: bool) -> Result<Vec<String>> {
    let released = exports::Exports::of(old, None);
    let before = rust::Api::of(old, &released)?;
    let after = rust::Api::of(new, &exports::Exports::of(new, Some(&released)))?;
    let mut findings = before.breaks(&after);
    if is_newest {
        findings.extend(before.new_closed_types(&after));
    }
    findings.extend(futures::compare(&before.opaque_functions, old, new)?);
    findings.extend(commands::compare(old, new));
    findings.extend(json::compare(old, new));
    Ok(findings)
}
