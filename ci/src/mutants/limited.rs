//! Runs a mutated program within limits, because a mutant can loop, block or allocate without end.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Command, Output};

use mettle_sweep::child::{self, Forward};

const MEMORY_KIB_MAX: u64 = 8 << 20;

/// The limit on elapsed time, as a multiple of that on CPU time, so that a busy machine catches no mutant.
const ELAPSED_PER_CPU: u64 = 4;

/// `SIGHUP`, `SIGINT` and `SIGTERM`, which come from the user and say nothing about the mutant.
const INTERRUPTS: [i32; 3] = [1, 2, 15];

/// Returns the CPU-seconds after which a mutant counts as hung, given the seconds of the run without it.
pub(super) fn hang_seconds(clean: f64) -> u64 {
    10 + (10.0 * clean) as u64
}

pub(super) fn command(program: &Path, mutant: Option<usize>, cpu_seconds: u64) -> Command {
    let limits = format!("ulimit -c 0; ulimit -v {MEMORY_KIB_MAX}; ulimit -t {cpu_seconds}");
    let timeout = format!("timeout --foreground -s KILL {}", ELAPSED_PER_CPU * cpu_seconds);
    let mut command = Command::new("sh");
    command.args(["-c", &format!("{limits}; exec {timeout} \"$0\" \"$@\"")]).arg(program);
    command.env("METTLE_MUTANT", mutant.map(|id| id.to_string()).unwrap_or_default());
    command.env("RUST_BACKTRACE", "0");
    command
}

/// Returns the command's output, and the seconds that it took.
pub(super) fn output(command: &mut Command, input: &[u8]) -> Result<(Output, f64), String> {
    let ended = child::run(command, input, &Forward::default());
    let (output, cost) = ended.map_err(|cause| format!("cannot run {command:?}: {cause}"))?;
    // `timeout` and the shell use these codes for a program that they could not start.
    let is_unstarted = matches!(output.status.code(), Some(125..=127));
    if is_unstarted || output.status.signal().is_some_and(|it| INTERRUPTS.contains(&it)) {
        return Err(format!("{}\n{}", output.status, String::from_utf8_lossy(&output.stderr)));
    }
    Ok((output, cost.wall_seconds))
}

/// Parses the reports of `runtime.rs`: each site that was reached, and whether its mutant would have differed.
pub(super) fn sites<'a>(reports: impl Iterator<Item = &'a str>) -> BTreeMap<usize, bool> {
    let mut sites = BTreeMap::new();
    for report in reports {
        if let ["mutant", id, level] = report.split(' ').collect::<Vec<_>>()[..]
            && let Ok(id) = id.parse()
        {
            *sites.entry(id).or_default() |= level == "differs";
        }
    }
    sites
}
