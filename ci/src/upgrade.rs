//! Tests a rolling upgrade from each release, whose `mettled` is built once and cached.
#![allow(clippy::print_stderr, reason = "command-line output")]

use std::path::{Path, PathBuf};
use std::process::Stdio;

use crate::cargo::cargo;
use crate::releases::{RELEASES, WITHOUT_AUTH, export};
use crate::tools::{directory, succeeds};

/// The upgrade tests in `server/tests/it`.
const ROLLING: &str = "etcdctl::upgrade::a_rolling_upgrade_and_a_rollback_under_load_lose_no_write";
const RECORD: &str = "etcdctl::recovery::the_identity_record_yields_to_a_release_that_ran_since";
const NO_USERS: &str =
    "etcdctl::auth::replication::an_earlier_release_neither_gets_nor_ignores_users";

/// Returns whether the tests ran and passed for every release.
pub(crate) fn check(root: &Path) -> bool {
    let mut passed = check_release(root, WITHOUT_AUTH, &[ROLLING, NO_USERS]);
    for commit in RELEASES {
        passed &= check_release(root, commit, &[ROLLING, RECORD]);
    }
    passed
}

fn check_release(root: &Path, commit: &str, tests: &[&str]) -> bool {
    anstream::eprintln!("ci: upgrade from commit {commit}");
    let Some(program) = released_server(root, commit) else { return false };
    tests.iter().all(|name| passes(root, name, &program))
}

/// Returns the `mettled` of a release, which is built on first use.
pub(crate) fn released_server(root: &Path, commit: &str) -> Option<PathBuf> {
    let cache = directory(root, &format!("mettled-{commit}"));
    let program = cache.join("mettled");
    if !program.is_file() && !build(root, commit, &cache.join("build"), &program) {
        anstream::eprintln!("ci: cannot build commit {commit}; a shallow clone does not have it");
        return None;
    }
    Some(program)
}

fn passes(root: &Path, name: &str, program: &Path) -> bool {
    // No `-p`: the features then match those of `cargo test`, so nothing is recompiled.
    let mut test = cargo(root);
    test.args(["test", "--test", "it", "--", "--include-ignored", "--exact", name]);
    let output = match test.env("METTLE_EARLIER", program).stderr(Stdio::inherit()).output() {
        Ok(output) => output,
        Err(error) => {
            anstream::eprintln!("ci: cannot run cargo: {error}");
            return false;
        }
    };
    let report = String::from_utf8_lossy(&output.stdout);
    anstream::eprint!("{report}");
    // Cargo also succeeds if the test is ignored, or if no test has this name.
    let passed = output.status.success() && report.contains(" 1 passed;");
    if !passed {
        anstream::eprintln!("ci: upgrade FAILED: {name} failed or did not run");
    }
    passed
}

/// Builds the commit in `scratch`, moves its `mettled` to `program`, and removes `scratch`.
///
/// The releases share a target directory for their dependencies. Their own crates are cleaned first, because Cargo
/// gives them the same file names in every release.
fn build(root: &Path, commit: &str, scratch: &Path, program: &Path) -> bool {
    anstream::eprintln!("ci: building mettled of commit {commit}");
    let target = directory(root, "released-builds");
    let mut clean = cargo(root);
    clean.args(["clean", "--quiet", "--workspace"]);
    let mut compile = cargo(root);
    compile.args(["build", "--locked", "--package", "mettle-server", "--bin", "mettled"]);
    for command in [&mut clean, &mut compile] {
        command.arg("--manifest-path").arg(scratch.join("Cargo.toml"));
        command.arg("--target-dir").arg(&target);
    }
    compile.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false");
    compile.env_remove("RUSTC_WORKSPACE_WRAPPER");
    let is_built = export(root, commit, scratch)
        && succeeds(&mut clean)
        && succeeds(&mut compile)
        && std::fs::rename(target.join("debug/mettled"), program).is_ok();
    let _ = std::fs::remove_dir_all(scratch);
    is_built
}
