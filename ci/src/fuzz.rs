//! `cargo ci fuzz`: runs the fuzz targets of the checker and the server with the workspace's stable toolchain.
//!
//! cargo-fuzz needs a nightly toolchain for its sanitizers. This project has almost no `unsafe` code, and panics,
//! infinite loops and wrong results are detected without sanitizers.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anstream::{eprintln, println};

use crate::cargo::cargo;

/// The workspaces that contain fuzz targets.
const WORKSPACES: [&str; 2] = ["checker/fuzz", "server/fuzz"];

/// The target that writes the seed corpus of the other targets.
const SEEDS: &str = "seeds";

/// Compiler flags that instrument the code for libFuzzer: edge coverage and comparison tracing.
const FLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares --cfg fuzzing -Ccodegen-units=16 -Cdebug-assertions \
    -Coverflow-checks";

/// What to fuzz.
#[derive(clap::Args)]
pub(crate) struct FuzzArgs {
    /// The targets to run, such as `log` or `calls` [default: all]
    targets: Vec<String>,
    /// How long to run each target, in seconds
    #[arg(long, default_value_t = 60)]
    seconds: u64,
}

/// Builds the selected targets and runs them one after another.
#[allow(clippy::print_stdout, clippy::print_stderr, reason = "command-line output")]
pub(crate) fn run(root: &Path, args: &FuzzArgs) -> bool {
    let all: Vec<(PathBuf, String)> = WORKSPACES
        .iter()
        .map(|directory| root.join(directory))
        .flat_map(|directory| {
            targets(&directory).into_iter().map(move |name| (directory.clone(), name))
        })
        .collect();
    if let Some(unknown) = args.targets.iter().find(|name| all.iter().all(|(_, own)| own != *name))
    {
        let names: Vec<&str> = all.iter().map(|(_, name)| name.as_str()).collect();
        eprintln!("ci: unknown fuzz target {unknown}; available targets: {}", names.join(" "));
        return false;
    }
    let is_wanted = |name: &String| args.targets.is_empty() || args.targets.contains(name);
    let mut passes = true;
    for directory in WORKSPACES.map(|directory| root.join(directory)) {
        let own = all.iter().filter(|(of, name)| *of == directory && is_wanted(name));
        let names: Vec<&str> = own.map(|(_, name)| name.as_str()).collect();
        if names.is_empty() {
            continue;
        }
        let Some(binaries) = build(root, &directory, &names) else { return false };
        for name in names {
            let result = fuzz(root, &directory, &binaries.join(name), args.seconds);
            println!("{name}: {}", result.as_ref().unwrap_or_else(|finding| finding));
            passes &= result.is_ok();
        }
    }
    passes
}

/// Returns the sorted names of the fuzz targets in a workspace.
fn targets(directory: &Path) -> Vec<String> {
    let files = fs::read_dir(directory.join("fuzz_targets")).into_iter().flatten().flatten();
    let name = |file: fs::DirEntry| Some(file.path().file_stem()?.to_str()?.to_owned());
    let mut names: Vec<String> = files.filter_map(name).filter(|name| name != SEEDS).collect();
    names.sort();
    names
}

/// Builds the targets and writes their seed corpus. Returns the directory of the binaries.
fn build(root: &Path, directory: &Path, names: &[&str]) -> Option<PathBuf> {
    let version = Command::new("rustc").arg("-vV").output().ok()?;
    let version = String::from_utf8(version.stdout).ok()?;
    // An explicit `--target` keeps the instrumentation out of build scripts.
    let host = version.lines().find_map(|line| line.strip_prefix("host: "))?;
    let built = root.join("target/fuzz");
    let mut command = cargo(directory);
    command.args(["build", "--release", "--target", host, "--target-dir"]).arg(&built);
    command.args(names.iter().chain([&SEEDS]).flat_map(|name| ["--bin", name]));
    command.env("RUSTFLAGS", FLAGS).env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "2");
    let binaries = built.join(host).join("release");
    let seeds =
        || Command::new(binaries.join(SEEDS)).current_dir(directory).arg("-runs=1").output();
    (command.status().ok()?.success() && seeds().ok()?.status.success()).then_some(binaries)
}

/// Runs one target. Returns its input and coverage counts, or a description of the failure.
fn fuzz(root: &Path, directory: &Path, binary: &Path, seconds: u64) -> Result<String, String> {
    let name = binary.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let findings = root.join("target/fuzz/findings");
    let (corpus, log) =
        (directory.join("corpus").join(&name), findings.join(format!("{name}.log")));
    let prepared = fs::create_dir_all(&corpus).and_then(|()| fs::create_dir_all(&findings));
    let output = prepared.and_then(|()| File::create(&log)).map_err(|error| error.to_string())?;
    let scratch = tempfile::tempdir_in("/dev/shm").map_err(|error| error.to_string())?;
    let status = Command::new(binary)
        .current_dir(directory)
        .env("TMPDIR", scratch.path())
        .args([format!("-max_total_time={seconds}"), "-timeout=25".into(), "-max_len=65536".into()])
        .arg(format!("-artifact_prefix={}/{name}-", findings.display()))
        .arg(&corpus)
        .stdout(Stdio::null())
        .stderr(output)
        .status();
    let text = fs::read(&log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    if status.is_ok_and(|status| status.success()) {
        let done = text.lines().rev().find(|line| line.contains("DONE")).unwrap_or_default();
        let mut tokens = done.split_whitespace();
        let tried = tokens.next().unwrap_or_default().trim_start_matches('#').to_owned();
        let edges = tokens.skip_while(|token| *token != "cov:").nth(1).unwrap_or("0").to_owned();
        return Ok(format!("ok; {tried} inputs, {edges} edges covered"));
    }
    // libFuzzer reports timeouts and out-of-memory errors itself, without a panic.
    let is_cause = |line: &str| line.contains("panicked at") || line.contains("ERROR: libFuzzer");
    let why: Vec<&str> = text.lines().skip_while(|line| !is_cause(line)).take(2).collect();
    Err(format!("FAILED: {}\n  the failing input is next to {}", why.join(" "), log.display()))
}
