//! `cargo ci slowest`: runs each test of `cargo test` in a process of its own, and lists those with the most CPU time.
#![allow(clippy::print_stdout, reason = "command-line output")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;

use anstream::println;
use serde_json::Value;

use crate::cargo;

/// A test of more CPU-seconds belongs to `cargo ci all`, unless it is the only one of its feature.
const SLOW_SECONDS: f64 = 2.0;

/// Runs a test, and then prints the CPU time of the shell and of its children.
const TIMED: &str = r#""$0" --exact "$1" >/dev/null 2>&1; code=$?; times; exit $code"#;

/// A test program, and the directory of its package.
struct Program {
    path: PathBuf,
    package: PathBuf,
}

#[allow(clippy::disallowed_methods, reason = "the tests run in parallel")]
pub(crate) fn run(root: &Path, count: usize) -> Result<(), String> {
    let built = cargo::output(root, &["test", "--no-run", "--message-format", "json"]);
    // Otherwise the first test that needs the simulator would pay for its build.
    let mut simulator = cargo::cargo(root);
    simulator.args(["sim", "list"]).env_remove("RUSTC_WORKSPACE_WRAPPER").stdout(Stdio::null());
    let built = built.filter(|_| simulator.status().is_ok_and(|it| it.success()));
    let programs = programs(&built.ok_or("the build failed")?);
    let tests = programs.iter().flat_map(|it| it.tests().into_iter().map(move |name| (it, name)));
    let (queue, times) = (Mutex::new(tests), Mutex::new(Vec::new()));
    let next = || queue.lock().expect("no holder panics").next();
    std::thread::scope(|scope| {
        // Many tests wait for real processes.
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) + 2 {
            scope.spawn(|| {
                while let Some((program, name)) = next() {
                    let time = program.time(root, &name);
                    times.lock().expect("no holder panics").push(time);
                }
            });
        }
    });
    let mut times = times.into_inner().expect("no holder panics");
    times.sort_by(|one, other| other.0.total_cmp(&one.0));
    for (seconds, test) in times.iter().take(count) {
        println!("{seconds:>7.2} {test}");
    }
    let total: f64 = times.iter().map(|it| it.0).sum();
    let slow = times.iter().filter(|it| it.0 > SLOW_SECONDS).count();
    println!("{total:>7.0} CPU-seconds in {} tests; {slow} over {SLOW_SECONDS} s", times.len());
    Ok(())
}

/// Returns the test programs in Cargo's JSON messages.
fn programs(messages: &[u8]) -> Vec<Program> {
    let program = |line: &[u8]| {
        let message: Value = serde_json::from_slice(line).ok()?;
        let path = message["executable"].as_str().filter(|_| message["profile"]["test"] == true)?;
        let package = Path::new(message["manifest_path"].as_str()?).parent()?;
        Some(Program { path: path.into(), package: package.into() })
    };
    messages.split(|byte| *byte == b'\n').filter_map(program).collect()
}

impl Program {
    fn package_name(&self) -> Option<String> {
        let manifest = std::fs::read_to_string(self.package.join("Cargo.toml")).ok()?;
        let manifest: toml::Table = manifest.parse().ok()?;
        Some(manifest.get("package")?.get("name")?.as_str()?.to_owned())
    }

    fn tests(&self) -> Vec<String> {
        let list = |flags: &[&str]| -> BTreeSet<String> {
            let output = Command::new(&self.path).args(flags).current_dir(&self.package).output();
            let text = output.map(|it| String::from_utf8_lossy(&it.stdout).into_owned());
            let text = text.unwrap_or_default();
            text.lines().filter_map(|line| Some(line.strip_suffix(": test")?.to_owned())).collect()
        };
        list(&["--list"]).difference(&list(&["--list", "--ignored"])).cloned().collect()
    }

    /// Returns a test's CPU-seconds, and its line in the list.
    fn time(&self, root: &Path, name: &str) -> (f64, String) {
        let mut shell = Command::new("sh");
        shell.args(["-c", TIMED]).arg(&self.path).arg(name).stdin(Stdio::null());
        shell.current_dir(&self.package).env("CARGO_MANIFEST_DIR", &self.package);
        // As under Cargo, which makes the simulator call itself `cargo sim`.
        shell.envs(self.package_name().map(|name| ("CARGO_PKG_NAME", name)));
        let output = shell.output().ok();
        let seconds = output.as_ref().map(|it| total_seconds(&String::from_utf8_lossy(&it.stdout)));
        let mark = if output.is_some_and(|it| it.status.success()) { "" } else { " (FAILED)" };
        let package = self.package.strip_prefix(root).unwrap_or(&self.package);
        (seconds.unwrap_or_default(), format!("{} {name}{mark}", package.display()))
    }
}

/// Adds up the output of the shell's `times`.
fn total_seconds(times: &str) -> f64 {
    let seconds = |time: &str| {
        let (minutes, seconds) = time.strip_suffix('s')?.split_once('m')?;
        Some(60.0 * minutes.parse::<f64>().ok()? + seconds.parse::<f64>().ok()?)
    };
    times.split_whitespace().filter_map(seconds).sum()
}

#[cfg(test)]
mod tests {
    #[test]
    fn user_and_system_times_are_added() {
        let total = super::total_seconds("0m0.000000s 0m0.250000s\n1m2.500000s 0m1.000s\n");
        assert_eq!(total.to_string(), "63.75");
    }
}
