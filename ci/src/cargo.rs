//! Runs Cargo for the normal build or the simulated (`cfg(madsim)`) build.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

/// The Cargo setting that selects the simulated build. Must match the aliases in `.cargo/config.toml`.
pub(crate) const SIMULATED_FLAGS: &str = "target.'cfg(all())'.rustflags=['--cfg','madsim']";

/// Returns Cargo's target directory, derived from this binary's path, `TARGET/PROFILE/mettle-ci`.
pub(crate) fn target(root: &Path) -> PathBuf {
    let own = std::env::current_exe().unwrap_or_default();
    own.ancestors().nth(2).map_or_else(|| root.join("target"), Path::to_owned)
}

/// Returns a Cargo command without the caller's `RUSTFLAGS`, which would replace the simulated build's cfg.
pub(crate) fn cargo(root: &Path) -> Command {
    let mut command = Command::new("cargo");
    command.current_dir(root).stdin(Stdio::null());
    command.env_remove("RUSTFLAGS").env_remove("CARGO_ENCODED_RUSTFLAGS");
    command
}

/// Runs Cargo and returns its stdout, or `None` if it fails.
pub(crate) fn output(root: &Path, args: &[&str]) -> Option<Vec<u8>> {
    let output = cargo(root).args(args).stderr(Stdio::inherit()).output().ok()?;
    output.status.success().then_some(output.stdout)
}

/// The targets that `cargo test` compiles. Must match `.ci/run`.
const TESTED: [&str; 4] = ["--lib", "--bins", "--tests", "--examples"];

/// Builds the debug binaries. With `--tests`, the features match those of `cargo test`, so nothing is recompiled.
pub(crate) fn binaries(root: &Path) -> bool {
    run(root, "binaries", &["build", "--bins", "--tests"])
}

/// Runs clippy on what `cargo test` compiles, and on the simulated build of the crates that have `cfg(madsim)` code.
pub(crate) fn clippy(root: &Path) -> bool {
    let clippy = [&["clippy"][..], &TESTED].concat();
    let deny = ["--", "-D", "warnings"];
    // `.ci/run` sets clippy as the compiler wrapper, so that one pass both lints the code and builds the tests.
    let plain =
        if std::env::var_os("RUSTC_WORKSPACE_WRAPPER").is_some_and(|it| it == "clippy-driver") {
            [&["build", "--workspace"][..], &TESTED].concat()
        } else {
            [&clippy[..], &["--workspace"], &deny].concat()
        };
    // With `--target`, the cfg does not apply to proc macros and build scripts, so Cargo reuses their plain builds.
    let simulated =
        ["--target", "host-tuple", "--config", SIMULATED_FLAGS, "-p", "mettle-platform"];
    run(root, "clippy, plain", &plain)
        && run(root, "clippy, simulated", &[&clippy[..], &simulated, &SIMULATED, &deny].concat())
}

/// Lints what `cargo test` does not compile. Runs the tests that need stateright, and each criterion benchmark once.
pub(crate) fn extras(root: &Path) -> bool {
    let clippy = "clippy --workspace --all-features";
    let test =
        "test --all-features -p mettle-core -p mettle-server -p mettle-search -p mettle-check";
    let optimised = "test -p mettle-server --features stateright --config profile.dev.package.mettle-server.opt-level=2";
    let steps = [
        ("clippy, all features", clippy, "--tests -- -D warnings"),
        // Unlike `--all-targets`, a pattern includes the targets with `test = false` or `bench = false`.
        ("clippy, all programs", clippy, "--test * --bench * -- -D warnings"),
        ("model checking", test, "--lib -- --include-ignored consensus::tests::model:: stateright"),
        ("models of startup", optimised, "--lib -- --ignored startup::model::"),
        ("generated code", "test -p mettle-api", "--features generate --test generated"),
        ("benchmarks", test, "--bench store_and_raft --bench wall_time --bench parsers"),
    ];
    steps.map(|(what, command, targets)| {
        run(root, what, &command.split(' ').chain(targets.split(' ')).collect::<Vec<_>>())
    }) == [true; 6]
}

/// The crates whose unit tests also run in the simulated build.
const SIMULATED: [&str; 14] = [
    "-p",
    "mettle-world",
    "-p",
    "mettle-plans",
    "-p",
    "mettle-observe",
    "-p",
    "mettle-cluster",
    "-p",
    "mettle-sim",
    "-p",
    "mettle-core",
    "-p",
    "mettle-server",
];

/// Runs the unit tests in the simulated build.
pub(crate) fn simulated_unit_tests(root: &Path) -> bool {
    let test = ["test", "--lib", "--profile", "sim-test", "--config", SIMULATED_FLAGS];
    run(root, "unit-sim", &[&test[..], &SIMULATED, &["--", "--include-ignored"]].concat())
}

/// Type-checks the fuzz targets of a separate workspace, which no other build covers. Nothing is linked, so
/// `CUSTOM_LIBFUZZER_PATH` names a dummy library to skip compiling libFuzzer's C++ sources.
#[allow(clippy::print_stderr, reason = "command-line output")]
pub(crate) fn fuzz_targets(root: &Path, manifest: &str) -> bool {
    let args = ["check", "--quiet", "--locked", "--bins", "--manifest-path", manifest];
    anstream::eprintln!("ci: fuzz targets");
    let mut check = cargo(root);
    check.args(args).arg("--target-dir").arg(target(root));
    let checked = check.env("CUSTOM_LIBFUZZER_PATH", "/libnone.a").status();
    report_status("fuzz targets", &args, checked)
}

/// Runs the slow tests that `targets` and `filter` select. They use the fully optimised simulator.
pub(crate) fn slow_tests(root: &Path, targets: &[&str], filter: &[&str]) -> bool {
    // No `-p`: the features then match those of `cargo test`, so nothing is recompiled.
    let args = [&["test", "--no-fail-fast"], targets, &["--", "--ignored"], filter].concat();
    let status = cargo(root).args(&args).env("METTLE_SIM_PROFILE", "sim-lto").status();
    report_status("slow tests", &args, status)
}

/// Runs one or all of the checker's soak tests in a release build. The tests print their own progress.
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
    report_status("soak", &args, command.status())
}

/// Runs the given parts of the scale benchmark, or all, and rewrites their sections of the results page.
pub(crate) fn scale(root: &Path, parts: Option<&str>) -> bool {
    let page = root.join("docs/reference/scale.md");
    let page = page.to_string_lossy();
    let mut args = vec!["bench", "--package", "mettle-server", "--bench", "scale", "--"];
    args.extend(["--write", &*page]);
    if let Some(parts) = parts {
        args.extend(["--parts", parts]);
    }
    run(root, "scale", &args)
}

/// The example crates, each with its profile. The register's tests are too short to repay optimising.
pub(crate) const EXAMPLES: [(&str, &[&str]); 3] = [
    ("register", &["--config", "profile.dev.opt-level=0", "--config", "profile.dev.debug=false"]),
    ("redb", &["--release"]),
    ("openraft", &["--release"]),
];

/// Tests the example crates that use the simulator as a library. Each has its own workspace and lock file.
pub(crate) fn example(root: &Path) -> bool {
    EXAMPLES.map(|(name, profile)| test_example(root, &root.join("examples").join(name), profile))
        == [true; 3]
}

/// Tests one example crate. All of them share a target directory.
pub(crate) fn test_example(root: &Path, example: &Path, profile: &[&str]) -> bool {
    let target = target(root).join("example");
    let test = ["test", "--locked", "--target-dir", &target.to_string_lossy()];
    let name = example.file_name().unwrap_or_default().to_string_lossy();
    run(example, &name, &[&test[..], profile].concat())
}

#[allow(clippy::print_stderr, reason = "command-line output")]
pub(crate) fn run(root: &Path, what: &str, args: &[&str]) -> bool {
    anstream::eprintln!("ci: {what}");
    report_status(what, args, cargo(root).args(args).status())
}

#[allow(clippy::print_stderr, reason = "command-line output")]
pub(crate) fn report_status(
    what: &str,
    args: &[&str],
    status: std::io::Result<ExitStatus>,
) -> bool {
    let ok = status.is_ok_and(|status| status.success());
    if !ok {
        anstream::eprintln!("ci: {what} FAILED: cargo {}", args.join(" "));
    }
    ok
}
