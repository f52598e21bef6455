//! Tests the manual's install commands, from git and from the packaged crates, and smoke-tests the binaries.
#![allow(clippy::print_stderr, reason = "command-line output")]

pub(crate) mod smoke_test;

use std::ffi::OsString;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cargo::{cargo, target};
use crate::tools::run;

/// The `RUSTFLAGS` and the profile in the simulator's install command. Packaged crates lack the workspace's profiles.
const SIMULATOR_FLAGS: &str = "--cfg madsim";
const SIMULATOR_PROFILE: &str = "sim";

/// Each package that has a binary, with its `RUSTFLAGS`.
const PACKAGES: [(&str, Option<&str>); 6] = [
    ("mettle-cli", None),
    ("mettle", None),
    ("mettle-server", None),
    ("mettle-check", None),
    ("mettle-real", None),
    ("mettle-sim", Some(SIMULATOR_FLAGS)),
];

/// Installs and tests the last commit from git, and then the working tree from its packaged crates.
pub(crate) fn check(root: &Path) -> bool {
    // Outside the checkout, so that neither Cargo nor the binaries can pick up its files or configuration.
    let Ok(scratch) = tempfile::tempdir() else { return false };
    let Err(error) = both(root, scratch.path()) else { return true };
    anstream::eprintln!("ci: install FAILED: {error}\nci: see {}", scratch.keep().display());
    false
}

fn both(root: &Path, scratch: &Path) -> Result<(), String> {
    let (git, packaged) = (scratch.join("git"), scratch.join("packaged"));
    let url = format!("file://{}", root.display());
    install(root, &git, |package| {
        let profile = if package == "mettle-sim" { SIMULATOR_PROFILE } else { "dev" };
        ["--locked", "--git", &url, package, "--profile", profile].map(Into::into).into()
    })?;
    smoke_test::run(&git, &[])?;
    let crates = unpack(root, &packaged)?;
    install(root, &packaged, |package| {
        let patch = packaged.join("patch.toml");
        vec![
            "--debug".into(),
            "--path".into(),
            crates.join(directory(package)).into(),
            "--config".into(),
            patch.into(),
        ]
    })?;
    smoke_test::run(&packaged, &[])
}

/// Returns the directory name of an unpacked crate.
fn directory(package: &str) -> String {
    format!("{package}-{}", env!("CARGO_PKG_VERSION"))
}

/// Installs every binary into `prefix/bin`. `source` returns the arguments that select a package and its profile.
fn install(
    root: &Path,
    prefix: &Path,
    source: impl Fn(&str) -> Vec<OsString>,
) -> Result<(), String> {
    std::fs::create_dir_all(prefix).map_err(|cause| cause.to_string())?;
    for (package, flags) in PACKAGES {
        anstream::eprintln!("ci: installing {package} into {}", prefix.display());
        let mut install = cargo(prefix);
        // With cheap profiles and one target directory, the builds take minutes instead of an hour.
        install.args(["install", "--quiet", "--config", "profile.dev.debug=false"]);
        install.arg("--target-dir").arg(target(root).join("install")).arg("--root").arg(prefix);
        install.env("CARGO_INCREMENTAL", "0").envs(flags.map(|flags| ("RUSTFLAGS", flags)));
        run(install.args(source(package)))?;
    }
    Ok(())
}

/// Packages the workspace and unpacks the crates under `prefix`. Writes `prefix/patch.toml`, which makes Cargo use
/// them in place of crates.io.
fn unpack(root: &Path, prefix: &Path) -> Result<PathBuf, String> {
    let (archives, crates) = (prefix.join("package"), prefix.join("crates"));
    std::fs::create_dir_all(&crates).map_err(|cause| cause.to_string())?;
    // `--no-verify` is safe because the crates are built when they are installed.
    let package = ["package", "--workspace", "--quiet", "--no-verify", "--allow-dirty"];
    // These crates are not published, and Cargo would refuse their dependencies without a version.
    let private = ["mettle-ci", "mettle-testing", "mettle-checker-unit-tests"]
        .map(|name| ["--exclude", name]);
    run(cargo(root).args(package).args(private.as_flattened()).arg("--target-dir").arg(prefix))?;
    let mut patch = "[patch.crates-io]\n".to_owned();
    for archive in std::fs::read_dir(&archives).map_err(|cause| cause.to_string())?.flatten() {
        let file = archive.file_name().to_string_lossy().into_owned();
        let Some(name) = file.strip_suffix(&format!("{}.crate", directory(""))) else { continue };
        run(Command::new("tar").arg("-xzf").arg(archive.path()).arg("-C").arg(&crates))?;
        let unpacked = crates.join(directory(name));
        if !unpacked.join("LICENSE").is_file() {
            return Err(format!("{file} has no LICENSE"));
        }
        let _ = writeln!(patch, "{name} = {{ path = '{}' }}", unpacked.display());
    }
    std::fs::write(prefix.join("patch.toml"), patch).map_err(|cause| cause.to_string())?;
    Ok(crates)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_the_install_lines_that_are_tested() {
        let page = std::fs::read_to_string(crate::workspace_root().join("docs/start.md")).unwrap();
        for (package, flags) in PACKAGES {
            let flags = flags.map_or_else(String::new, |flags| format!("RUSTFLAGS=\"{flags}\" "));
            let line = format!("\n{flags}cargo install --locked --git $REPO {package}");
            assert!(page.contains(&line), "{line}");
        }
        assert!(page.contains(&format!(" mettle-sim --profile {SIMULATOR_PROFILE}\n")));
    }
}
