//! `cargo ci dist`: builds one archive with every program, and tests it as a user without Rust would use it.
#![allow(clippy::print_stderr, reason = "command-line output")]

mod completions;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anstream::eprintln;

use crate::cargo::{SIMULATED_FLAGS, cargo, target};
use crate::install::smoke_test;
use crate::systems;
use crate::tools::run;

const NAME: &str = concat!("mettle-", env!("CARGO_PKG_VERSION"), "-x86_64-linux");

/// Each package, with its profile and its programs. They are built one at a time, so that Cargo does not give the
/// server the features that only a simulator needs.
const PACKAGES: [(&str, &str, &[&str]); 6] = [
    ("mettle-cli", "release", &["mettle"]),
    ("mettle", "release", &["cargo-mettle"]),
    ("mettle-server", "release", &["mettled"]),
    ("mettle-check", "release", &["mettle-check"]),
    // It mostly waits for real processes, so the profile that is quick to build will do.
    ("mettle-real", "sim", &["mettle-real"]),
    ("mettle-sim", "sim-lto", &["mettle-sim"]),
];

/// Users start these programs through `cargo` and `mettle-sim`, so they need no completions.
const INDIRECT: [&str; 2] = ["cargo-mettle", "mettle-real"];

/// The files of the repository that the archive has, and their places in it.
const FILES: [(&str, &str); 5] = [
    ("README.md", "README.md"),
    ("CHANGELOG.md", "CHANGELOG.md"),
    ("LICENSE", "LICENSE"),
    ("docs", "docs"),
    (systems::DIRECTORY, "examples"),
];

/// Builds the archive and its checksum. Returns the path of the archive.
pub(crate) fn build(root: &Path) -> Result<PathBuf, String> {
    if !cfg!(all(target_arch = "x86_64", target_os = "linux")) {
        return Err("the archive can be built only on x86-64 Linux".to_owned());
    }
    let directory = target(root).join("dist");
    let contents = directory.join(NAME);
    let _ = fs::remove_dir_all(&directory);
    fs::create_dir_all(contents.join("bin")).map_err(|cause| cause.to_string())?;
    for (package, profile, programs) in PACKAGES {
        compile(root, package, profile)?;
        for name in programs {
            let program = contents.join("bin").join(name);
            // The symbols stay, for backtraces.
            run(Command::new("strip")
                .args(["--strip-debug", "-o"])
                .args([&program, &target(root).join(profile).join(name)]))?;
        }
    }
    // The help of `mettle check` comes from another program, so all must be in place.
    let programs = PACKAGES.iter().flat_map(|(_, _, programs)| *programs);
    for name in programs.filter(|name| !INDIRECT.contains(name)) {
        completions::write(&contents.join("bin").join(name), &contents.join("completions"))?;
    }
    for (from, to) in FILES {
        copy_tracked(root, from, &contents.join(to))?;
    }
    let archive = format!("{NAME}.tar.gz");
    let tar = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "-czf", &archive, NAME];
    run(Command::new("tar").args(tar).current_dir(&directory))?;
    let sum = fs::File::create(directory.join(format!("{archive}.sha256")));
    let sum = sum.map_err(|cause| cause.to_string())?;
    run(Command::new("sha256sum").arg(&archive).current_dir(&directory).stdout(sum))?;
    fs::remove_dir_all(contents).map_err(|cause| cause.to_string())?;
    eprintln!("ci: wrote {}, and its .sha256", directory.join(&archive).display());
    Ok(directory.join(archive))
}

fn compile(root: &Path, package: &str, profile: &str) -> Result<(), String> {
    eprintln!("ci: building {package}");
    let mut build = cargo(root);
    build.args(["build", "--quiet", "--locked", "--profile", profile, "-p", package]);
    if package == "mettle-sim" {
        // The variable makes its build script embed the current scenarios.
        build.args(["--config", SIMULATED_FLAGS]).env("METTLE_DIST", "1");
    }
    run(&mut build)
}

/// Copies a file or a directory, without what git does not track, such as the reports of a trial.
fn copy_tracked(root: &Path, from: &str, to: &Path) -> Result<(), String> {
    let listed = Command::new("git").args(["ls-files", "-z", from]).current_dir(root).output();
    let listed = listed.map_err(|cause| format!("git: {cause}"))?.stdout;
    if listed.is_empty() {
        return Err(format!("git tracks no file in {from}"));
    }
    for file in String::from_utf8_lossy(&listed).split_terminator('\0') {
        let copy = PathBuf::from(format!("{}{}", to.display(), &file[from.len()..]));
        fs::create_dir_all(copy.parent().unwrap_or(to))
            .and_then(|()| fs::copy(root.join(file), &copy))
            .map_err(|cause| format!("{file}: {cause}"))?;
    }
    Ok(())
}

/// Builds the archive, unpacks it outside the checkout, and runs its programs with nothing else on `PATH`.
pub(crate) fn check(root: &Path) -> Result<(), String> {
    let archive = build(root)?;
    let sum = format!("{NAME}.tar.gz.sha256");
    run(Command::new("sha256sum").args(["--check", &sum]).current_dir(target(root).join("dist")))?;
    let scratch = tempfile::tempdir().map_err(|cause| cause.to_string())?;
    run(Command::new("tar").arg("-xzf").arg(archive).current_dir(&scratch))?;
    let site = systems::install(root).ok_or("cannot install what the examples need")?;
    let redis = format!("mettle run ../examples/redis.toml --set site={}", site.display());
    let etcd = "mettle run etcd/lost-delete --server /usr/bin/etcd --known etcd";
    let commands = [
        (redis.as_str(), 0, "PASS"),
        (etcd, 0, "etcd/lost-delete"),
        ("mettle init --model set", 0, "wrote system.toml"),
        ("mettle run system.toml", 0, "PASS"),
    ];
    smoke_test::run(&scratch.path().join(NAME), &commands)
}
