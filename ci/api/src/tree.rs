//! Runs Cargo on the working tree or on a release. The results for a release are cached.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::crates::{ARTIFACTS, Crates};

const WRAPPERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../wrappers");

/// Private types declare flags and JSON fields, and hidden items include the aliases of renamed items.
const RUSTDOC_FLAGS: &str = "-Zunstable-options --output-format=json --document-private-items \
                             --document-hidden-items --cap-lints=allow";

const SIMULATED_FLAGS: &str = "target.'cfg(all())'.rustflags=['--cfg','madsim','--cfg','planted']";

/// Marked as publishable only because `cargo package` requires it.
const TEST_SUPPORT: &str = "mettle-testing-macros";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    Plain,
    Simulated,
}

impl Build {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Build::Plain => "plain",
            Build::Simulated => "simulated",
        }
    }
}

/// One version of the workspace.
pub(crate) struct Tree {
    pub(crate) source: PathBuf,
    output: PathBuf,
    target: PathBuf,
    is_release: bool,
}

impl Tree {
    pub(crate) fn current(source: &Path, target: &Path) -> Tree {
        let output = target.join("api/current");
        Tree { source: source.into(), output, target: target.into(), is_release: false }
    }

    pub(crate) fn release(directory: &Path, target: &Path) -> Tree {
        let source = directory.join("source");
        Tree { source, output: directory.into(), target: target.into(), is_release: true }
    }

    /// Returns the abbreviated commit of a release.
    pub(crate) fn name(&self) -> String {
        self.output.file_name().unwrap_or_default().to_string_lossy().chars().take(8).collect()
    }

    /// Documents the libraries and binaries of all published packages.
    pub(crate) fn document(&self, build: Build) -> Result<Crates> {
        let directory = self.output.join(build.name());
        let compiler = stdout(Command::new("rustc").arg("--version"))?;
        let stamp = directory.join("compiler");
        if !self.is_release || !fs::read(&stamp).is_ok_and(|it| it == compiler) {
            eprintln!("api: documenting {}, {} build", self.name(), build.name());
            if directory.exists() {
                fs::remove_dir_all(&directory)?;
            }
            fs::create_dir_all(directory.join("bin"))?;
            let artifacts = stdout(self.cargo_doc(build)?.env("METTLE_API_OUT", &directory))?;
            fs::write(directory.join(ARTIFACTS), artifacts)?;
            fs::write(stamp, compiler)?;
        }
        Crates::load(&directory)
    }

    fn cargo_doc(&self, build: Build) -> Result<Command> {
        let mut doc = self.cargo();
        doc.args(["doc", "--quiet", "--no-deps", "--lib", "--bins"]);
        doc.args(["--message-format=json-render-diagnostics", "--target-dir"]).arg(&self.target);
        for package in self.packages()? {
            doc.args(["--package", package["name"].as_str().unwrap_or_default()]);
        }
        doc.env("RUSTDOC", format!("{WRAPPERS}/rustdoc.sh")).env("RUSTDOCFLAGS", RUSTDOC_FLAGS);
        if build == Build::Simulated {
            // With `--target`, Cargo reuses the plain builds of proc macros and build scripts.
            doc.args(["--target", "host-tuple", "--config", SIMULATED_FLAGS]);
            doc.env("RUSTDOCFLAGS", format!("{RUSTDOC_FLAGS} --cfg=madsim --cfg=planted"));
        }
        if self.is_release {
            let wrapper = self.output.join("release.sh");
            fs::copy(format!("{WRAPPERS}/release.sh"), &wrapper)?;
            doc.env("RUSTC_WORKSPACE_WRAPPER", wrapper).env("CARGO_INCREMENTAL", "0");
        }
        Ok(doc)
    }

    fn cargo(&self) -> Command {
        let mut cargo = Command::new("cargo");
        cargo.current_dir(&self.source).env_remove("RUSTC_WORKSPACE_WRAPPER");
        cargo
    }

    fn packages(&self) -> Result<Vec<Value>> {
        let text = stdout(self.cargo().args(["metadata", "--no-deps", "--format-version=1"]))?;
        let mut metadata: Value = serde_json::from_slice(&text)?;
        let mut packages: Vec<Value> = serde_json::from_value(metadata["packages"].take())?;
        packages.retain(|it| it["publish"].is_null() && it["name"] != TEST_SUPPORT);
        Ok(packages)
    }

    /// Reports the packages, binaries and Cargo features that `current` lacks. A hidden crate promises none of them.
    pub(crate) fn missing_targets(&self, own: &Crates, current: &Tree) -> Result<Vec<String>> {
        let mut released = self.packages()?;
        released.retain(|it| {
            !own.is_hidden(&it["name"].as_str().unwrap_or_default().replace('-', "_"))
        });
        let (old, new) = (targets(&released), targets(&current.packages()?));
        Ok(old.difference(&new).map(|it| format!("{it} was removed")).collect())
    }
}

fn targets(packages: &[Value]) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for package in packages {
        let name = &package["name"];
        found.insert(format!("package {name}"));
        let features = package["features"].as_object().into_iter().flatten();
        found.extend(features.map(|(feature, _)| format!("feature {feature:?} of {name}")));
        let targets = package["targets"].as_array().into_iter().flatten();
        let binaries = targets.filter(|it| it["kind"][0] == "bin");
        found.extend(binaries.map(|it| format!("binary {} of {name}", it["name"])));
    }
    found
}

/// Returns a command's output. Warnings, such as Cargo's about a binary named like its library, appear only on failure.
fn stdout(command: &mut Command) -> Result<Vec<u8>> {
    let output = command.stdin(Stdio::null()).output();
    let output = output.with_context(|| format!("cannot run {command:?}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} failed:\n{errors}");
    Ok(output.stdout)
}
