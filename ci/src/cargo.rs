//! Starts Cargo for the plain build or the simulated one.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

/// What makes a build simulated; the same words as the alias in `.cargo/config.toml`.
pub(crate) const SIMULATED_FLAGS: &str =
    "target.'cfg(all())'.rustflags=['--cfg','madsim','--cfg','planted']";

/// The target directory, in which this program is `PROFILE/mettle-ci`.
pub(crate) fn target(root: &Path) -> PathBuf {
    let own = std::env::current_exe().unwrap_or_default();
    own.ancestors().nth(2).map_or_else(|| root.join("target"), Path::to_owned)
}

/// Cargo with the caller's settings, except flags that would replace the simulated build's cfgs.
pub(crate) fn cargo(root: &Path) -> Command {
    let mut command = Command::new("cargo");
    command.current_dir(root).stdin(Stdio::null());
    command.env_remove("RUSTFLAGS").env_remove("CARGO_ENCODED_RUSTFLAGS");
    command
}

/// What cargo printed, or `None` when it failed.
pub(crate) fn output(root: &Path, args: &[&str]) -> Option<Vec<u8>> {
    let output = cargo(root).args(args).stderr(Stdio::inherit()).output().ok()?;
    output.status.success().then_some(output.stdout)
}

/// Clippy on all targets, and on the simulated build of the crates that have `cfg(madsim)` code.
pub(crate) fn clippy(root: &Path) -> bool {
    let clippy = ["clippy", "--all-targets"];
    let deny = ["--", "-D", "warnings"];
    // `.ci/run` makes clippy the compiler, so that one pass lints the code and builds the tests.
    let plain =
        if std::env::var_os("RUSTC_WORKSPACE_WRAPPER").is_some_and(|it| it == "clippy-driver") {
            vec!["build", "--workspace", "--all-targets"]
        } else {
            [&clippy[..], &["--workspace"], &deny].concat()
        };
    // With `--target` the cfgs do not reach macros and build scripts, so those of the plain build are reused.
    let simulated =
        ["--target", "host-tuple", "--config", SIMULATED_FLAGS, "-p", "mettle-platform"];
    run(root, "clippy, plain", &plain)
        && run(root, "clippy, simulated", &[&clippy[..], &simulated, &SIMULATED, &deny].concat())
}

/// The crates whose unit tests also run in the simulated build.
const SIMULATED: [&str; 8] =
    ["-p", "mettle-world", "-p", "mettle-harness", "-p", "mettle-sim", "-p", "mettle-server"];

/// Unit tests in the simulated build.
pub(crate) fn simulated_unit_tests(root: &Path) -> bool {
    let test = ["test", "--lib", "--profile", "sim-test", "--config", SIMULATED_FLAGS];
    run(root, "unit-sim", &[&test[..], &SIMULATED, &["--", "--include-ignored"]].concat())
}

/// Whether the fuzz targets of a workspace, which no other build sees, still fit. Nothing is linked,
/// so libFuzzer, which is C++, need not be compiled: naming a library that stands for it says so.
#[allow(clippy::print_stderr, reason = "a command for people")]
pub(crate) fn fuzz_targets(root: &Path, manifest: &str) -> bool {
    let args = ["check", "--quiet", "--locked", "--bins", "--manifest-path", manifest];
    anstream::eprintln!("ci: fuzz targets");
    let mut check = cargo(root);
    check.args(args).arg("--target-dir").arg(target(root));
    let checked = check.env("CUSTOM_LIBFUZZER_PATH", "/libnone.a").status();
    said("fuzz targets", &args, checked)
}

/// Runs the slow tests that these arguments select, with the simulator's build for sweeps.
pub(crate) fn slow_tests(root: &Path, targets: &[&str], filter: &[&str]) -> bool {
    // Without `-p`, so that the features are those of `cargo test` and nothing is compiled again.
    let args = [&["test", "--no-fail-fast"], targets, &["--", "--ignored"], filter].concat();
    let status = cargo(root).args(&args).env("METTLE_SIM_PROFILE", "sim-lto").status();
    said("slow tests", &args, status)
}

/// The long tests of the judge, optimised: all of them, or one. The tests say how far they are.
pub(crate) fn soak(root: &Path, item: Option<&str>, seeds: Option<&str>) -> bool {
    let args = [
        "test",
        "--quiet",
        "--release",
        "--package",
        "mettle-checker",
        "--test",
        "it",
        "--",
        "--nocapture",
        "soak::",
    ];
    let mut command = cargo(root);
    command.args(args).env("METTLE_SOAK", item.unwrap_or("all"));
    if let Some(seeds) = seeds {
        command.env("METTLE_SOAK_SEEDS", seeds);
    }
    said("soak", &args, command.status())
}

/// How far `mettled` can be taken, in all parts or in some; writes their sections of the page.
pub(crate) fn scale(root: &Path, parts: Option<&str>) -> bool {
    let page = root.join("server/SCALE.md");
    let page = page.to_string_lossy();
    let mut args = vec!["bench", "--package", "mettle-server", "--bench", "scale", "--"];
    args.extend(["--write", &*page]);
    if let Some(parts) = parts {
        args.extend(["--parts", parts]);
    }
    run(root, "scale", &args)
}

/// The crate that uses the simulator as a library, with a workspace and a lock file of its own.
pub(crate) fn example(root: &Path) -> bool {
    let target = target(root).join("example");
    let test = ["test", "--locked", "--target-dir", &target.to_string_lossy()];
    // Its few runs are short, so optimising would cost more than it saves.
    let quick = ["--config", "profile.dev.opt-level=0", "--config", "profile.dev.debug=false"];
    run(&root.join("sim/examples/register"), "example", &[&test[..], &quick].concat())
}

#[allow(clippy::print_stderr, reason = "a command for people")]
pub(crate) fn run(root: &Path, what: &str, args: &[&str]) -> bool {
    anstream::eprintln!("ci: {what}");
    said(what, args, cargo(root).args(args).status())
}

#[allow(clippy::print_stderr, reason = "a command for people")]
pub(crate) fn said(what: &str, args: &[&str], status: std::io::Result<ExitStatus>) -> bool {
    let ok = status.is_ok_and(|status| status.success());
    if !ok {
        anstream::eprintln!("ci: {what} FAILED: cargo {}", args.join(" "));
    }
    ok
}
