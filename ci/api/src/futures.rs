//! Checks that futures and other `impl Trait` results stay `Send`. Only the compiler knows, so this generates code.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};
use serde_json::Value;

use crate::crates::{ARTIFACTS, Crates};

/// The first line of the generated crate. Each further line calls one function.
const HELPERS: &str = "fn any<T>() -> T { loop {} } fn send(_: impl Send) {}";

pub(crate) fn compare(
    functions: &BTreeMap<String, usize>,
    old: &Crates,
    new: &Crates,
) -> Result<Vec<String>> {
    // The release rejects a call if the result is not `Send`, or if the function's type parameters need values.
    let excluded = rejected(functions, old)?;
    let mut functions = functions.clone();
    functions.retain(|path, _| !excluded.contains_key(path));
    eprintln!("api: {} futures and other opaque results", functions.len());
    let finding = |(path, error)| format!("`{path}` no longer gives a `Send` result: {error}");
    Ok(rejected(&functions, new)?.into_iter().map(finding).collect())
}

/// Returns the functions whose call does not compile, with the errors.
fn rejected(
    functions: &BTreeMap<String, usize>,
    crates: &Crates,
) -> Result<BTreeMap<String, String>> {
    let mut lines = vec![HELPERS.to_owned()];
    for (path, arguments) in functions {
        lines.push(format!(
            "fn f{}() {{ send({path}({})) }}",
            lines.len(),
            "any(),".repeat(*arguments)
        ));
    }
    fs::write(crates.directory.join("futures.rs"), lines.join("\n"))?;
    let output = rustc(crates)?.arg(crates.directory.join("futures.rs")).output()?;
    let mut errors = BTreeMap::new();
    for line in String::from_utf8_lossy(&output.stderr).lines() {
        let error: Value = serde_json::from_str(line)?;
        let message = error["message"].as_str().unwrap_or_default();
        if error["level"] != "error" || message.starts_with("aborting") {
            continue;
        }
        let mut spans = error["spans"].as_array().into_iter().flatten();
        let line =
            spans.find(|it| it["is_primary"] == true).and_then(|it| it["line_start"].as_u64());
        let function = (2..).zip(functions.keys()).find(|(number, _)| Some(*number) == line);
        let is_stale = message.contains("extern location")
            || error["code"]["code"].as_str().is_some_and(|it| ["E0460", "E0463"].contains(&it));
        let Some((_, path)) = function.filter(|_| !is_stale) else {
            bail!("{message}: delete {} and try again", crates.directory.display());
        };
        errors.insert(path.clone(), message.to_owned());
    }
    Ok(errors)
}

/// Returns a compiler command that can use the libraries that `cargo doc` checked.
fn rustc(crates: &Crates) -> Result<Command> {
    let mut rustc = Command::new("rustc");
    rustc.args(["--edition=2024", "--crate-type=lib", "--emit=metadata", "--error-format=json"]);
    rustc.args(["--cap-lints=allow", "--out-dir"]).arg(&crates.directory);
    let mut directories = BTreeSet::new();
    for line in fs::read_to_string(crates.directory.join(ARTIFACTS))?.lines() {
        let artifact: Value = serde_json::from_str(line)?;
        let Some(file) = artifact["filenames"][0].as_str().map(Path::new) else { continue };
        directories.extend(file.parent().filter(|it| it.ends_with("deps")).map(Path::to_owned));
        let name = artifact["target"]["name"].as_str().unwrap_or_default();
        if crates.libraries.contains_key(name) && file.extension().is_some_and(|it| it == "rmeta") {
            rustc.arg(format!("--extern={name}={}", file.display()));
        }
    }
    rustc.args(directories.iter().map(|it| format!("-Ldependency={}", it.display())));
    Ok(rustc)
}
