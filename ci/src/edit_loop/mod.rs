//! `cargo ci loop`: measures the first build, an edit in the server, an edit in a workload, and a run.
#![allow(clippy::print_stdout, reason = "command-line output")]

mod edit;
mod scratch;

use std::hash::{DefaultHasher, Hasher as _};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anstream::println;
use serde_json::Value;

use crate::cargo::cargo;
use crate::tools::succeeds;
use edit::EDITS;

/// The arguments of the README's first command, and the files that it writes.
const COMMAND: &str = "sim run faults/leader-partition --seed 7";
const PROGRAM: &str = "target/sim/mettle-sim";
const VERDICT: &str = "target/report/verdict.json";

/// Replaces the default report directory, which differs between commits.
const REPORT_DIR: &str = "--report-dir=target/report";

/// The unit of the times in `/proc`, which does not depend on the kernel's configuration.
const TICKS_PER_SECOND: f64 = 100.0;

/// One execution of [`COMMAND`].
#[derive(Clone, Default)]
struct Step {
    cpu_seconds: f64,
    wall_seconds: f64,
    /// The workspace's crates that Cargo compiled.
    compiled: Vec<String>,
    event_hash: String,
    program_hash: u64,
}

/// Measures `commit`, or else the working tree, and prints a row for each step as it ends.
pub(crate) fn run(root: &Path, commit: Option<&str>) -> Result<(), String> {
    let scratch = scratch::copy(root, commit)?;
    let tree = scratch.path();
    // A missing site should not cost a build, and a download is not part of one.
    let sites = EDITS.iter().map(|edit| edit.locate(tree)).collect::<Result<Vec<_>, _>>()?;
    if !succeeds(cargo(tree).args(["fetch", "--quiet", "--locked", "--target", "host-tuple"])) {
        return Err("cannot fetch the dependencies".to_owned());
    }
    println!("`cargo {COMMAND}` on {}", commit.unwrap_or("the working tree"));
    println!("{:<14} {:>8} {:>8}  compiled", "step", "CPU s", "wall s");
    let mut last = measure(tree)?;
    println!("{}", last.row("first build", "everything"));
    for site in sites.into_iter().map(Some).chain([None]) {
        site.as_ref().map(edit::Site::apply).transpose()?;
        let (name, step) = (site.as_ref().map_or("run", |it| it.name), measure(tree)?);
        println!("{}", step.row(name, &step.compiled.join(" ")));
        step.verify(&last, site.is_some()).map_err(|problem| format!("{name}: {problem}"))?;
        last = step;
    }
    println!("event hash {} in every step", last.event_hash);
    Ok(())
}

impl Step {
    fn row(&self, name: &str, compiled: &str) -> String {
        let Step { cpu_seconds, wall_seconds, .. } = self;
        format!("{name:<14} {cpu_seconds:>8.1} {wall_seconds:>8.1}  {compiled}").trim_end().into()
    }

    /// Fails if the step did not measure what its name says.
    fn verify(&self, previous: &Step, is_edited: bool) -> Result<(), String> {
        let (old, new) = (&previous.event_hash, &self.event_hash);
        if old != new {
            Err(format!("the event hash changed from {old} to {new}"))
        } else if is_edited && self.program_hash == previous.program_hash {
            Err("the edit did not change the simulator's binary".to_owned())
        } else if !is_edited && !self.compiled.is_empty() {
            Err("Cargo compiled although nothing changed".to_owned())
        } else {
            Ok(())
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "it measures real time")]
fn measure(tree: &Path) -> Result<Step, String> {
    // The previous step's verdict must not pass for this one's.
    let _ = std::fs::remove_file(tree.join(VERDICT));
    let (begun, cpu_before) = (Instant::now(), children_cpu_seconds()?);
    let output = command(tree).output().map_err(|cause| format!("cannot start cargo: {cause}"))?;
    let (wall_seconds, cpu_after) = (begun.elapsed().as_secs_f64(), children_cpu_seconds()?);
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    if !output.status.success() {
        return Err(format!("`cargo {COMMAND}` failed:\n{stderr}{stdout}"));
    }
    let read = |file: &str| {
        std::fs::read(tree.join(file)).map_err(|cause| format!("cannot read {file}: {cause}"))
    };
    let verdict: Value = serde_json::from_slice(&read(VERDICT)?).unwrap_or_default();
    let event_hash = verdict["trace_hash"].as_str().ok_or("the verdict has no event hash")?;
    let mut program = DefaultHasher::new();
    program.write(&read(PROGRAM)?);
    Ok(Step {
        cpu_seconds: cpu_after - cpu_before,
        wall_seconds,
        compiled: compiled_crates(&stderr),
        event_hash: event_hash.to_owned(),
        program_hash: program.finish(),
    })
}

/// Returns [`COMMAND`] without the caller's compiler caches and target directory.
fn command(tree: &Path) -> Command {
    let mut command = cargo(tree);
    command.args(COMMAND.split(' ')).arg(REPORT_DIR).env_remove("CARGO_INCREMENTAL").envs([
        ("CARGO_TARGET_DIR", "target"),
        ("CARGO_BUILD_BUILD_DIR", "target"),
        ("CARGO_TERM_COLOR", "never"),
        ("CARGO_TERM_QUIET", "false"),
        ("RUSTC_WRAPPER", ""),
        ("RUSTC_WORKSPACE_WRAPPER", ""),
    ]);
    command
}

/// Returns the workspace's crates in Cargo's progress messages. Only they are followed by a path.
fn compiled_crates(stderr: &str) -> Vec<String> {
    let lines = stderr.lines().filter_map(|line| line.trim_start().strip_prefix("Compiling "));
    lines
        .filter(|it| it.contains(" (/"))
        .filter_map(|it| Some(it.split_once(' ')?.0.into()))
        .collect()
}

/// Returns the user and system time of all descendants that have ended.
fn children_cpu_seconds() -> Result<f64, String> {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    parse_children_cpu_seconds(&stat).ok_or_else(|| "cannot read /proc/self/stat".to_owned())
}

/// Adds the fields `cutime` and `cstime`. They follow the program's name, which may contain spaces.
fn parse_children_cpu_seconds(stat: &str) -> Option<f64> {
    let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(13).map(str::parse::<f64>);
    Some((fields.next()?.ok()? + fields.next()?.ok()?) / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_is_the_first_of_the_readme() {
        let readme = std::fs::read_to_string(crate::workspace_root().join("README.md")).unwrap();
        assert_eq!(readme.lines().find_map(|line| line.strip_prefix("$ cargo ")), Some(COMMAND));
    }

    #[test]
    fn only_crates_of_the_workspace_are_listed() {
        let stderr = "   Compiling redb v2.6.0\n   Compiling mettle-server v0.1.0 (/tmp/a b/server)\n    \
                      Finished `sim` profile\n     Running `target/sim/mettle-sim (/x)`\n";
        assert_eq!(compiled_crates(stderr), ["mettle-server"]);
    }

    #[test]
    fn the_cpu_time_is_that_of_the_children() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 90 80 0 0 11 12 1300 50 20 0 1 0";
        assert_eq!(parse_children_cpu_seconds(stat), Some(13.5));
        assert_eq!(parse_children_cpu_seconds(""), None);
        children_cpu_seconds().unwrap();
    }

    #[test]
    fn a_step_fails_if_it_measures_something_else() {
        let first = Step { event_hash: "a".into(), ..Step::default() };
        let edited = Step { program_hash: 1, compiled: vec!["x".into()], ..first.clone() };
        let diverged = Step { event_hash: "b".into(), ..edited.clone() };
        assert_eq!((edited.verify(&first, true), first.verify(&first, false)), (Ok(()), Ok(())));
        assert!(diverged.verify(&first, true).unwrap_err().contains("from a to b"));
        assert!(edited.verify(&edited, true).unwrap_err().contains("did not change"));
        assert!(edited.verify(&edited, false).unwrap_err().contains("nothing changed"));
    }
}
