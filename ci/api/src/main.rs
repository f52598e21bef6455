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
use exports::Exports;
use rust::{Api, Scope};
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
    let (newest, earlier) = releases.split_last().expect("the usage requires a release");
    let (mut findings, mut additions) = (BTreeSet::new(), BTreeSet::new());
    for build in [Build::Plain, Build::Simulated] {
        let (new, latest) = (current.document(build)?, newest.document(build)?);
        let mut check = |release: &Tree, old: &Crates, later: Option<&Crates>| -> Result<()> {
            let Comparison { mut breaks, added } = compare(old, later, &new)?;
            if build == Build::Plain {
                breaks.extend(release.missing_targets(old, &current)?);
                breaks.extend(schema::compare(&release.source, workspace)?);
                breaks.extend(names::compare(&release.source, later.is_none(), workspace, &new)?);
            }
            for finding in breaks.into_iter().filter(|it| findings.insert(it.clone())) {
                println!("{}, {} build: {finding}", release.name(), build.name());
            }
            additions.extend(added);
            Ok(())
        };
        for release in earlier {
            check(release, &release.document(build)?, Some(&latest))?;
        }
        check(newest, &latest, None)?;
    }
    println!("api: {} additions to the Rust API since {}", additions.len(), newest.name());
    for addition in additions {
        println!("    {addition}");
    }
    if findings.is_empty() {
        println!("api: ok");
        return Ok(ExitCode::SUCCESS);
    }
    println!("api: {} findings; see docs/contributing.md#compatibility-promises", findings.len());
    Ok(ExitCode::FAILURE)
}

struct Comparison {
    breaks: Vec<String>,
    /// What the next release would promise beyond the newest one.
    added: Vec<String>,
}

/// Compares everything that rustdoc describes. `later` is the newest release, unless that is `old`.
fn compare(old: &Crates, later: Option<&Crates>, new: &Crates) -> Result<Comparison> {
    let released = Exports::of(old, None);
    let api = |crates, scope| Api::of(crates, &Exports::of(crates, Some(&released)), scope);
    let mut before = Api::of(old, &released, Scope::Documented)?;
    let after = api(new, Scope::Usable)?;
    let (mut breaks, mut added) = (Vec::new(), Vec::new());
    if let Some(later) = later {
        before.yield_to(&api(later, Scope::Usable)?);
    } else {
        let promised = api(new, Scope::Documented)?;
        breaks = before.new_closed_types(&promised);
        added = before.additions(&promised);
    }
    breaks.extend(before.breaks(&after));
    breaks.extend(futures::compare(&before.opaque_functions, old, new)?);
    breaks.extend(commands::compare(old, new));
    breaks.extend(json::compare(old, &released, new));
    Ok(Comparison { breaks, added })
}
