//! The flags that `mettle`, `cargo mettle` and `mettle-sim` share. The comments on the fields are the help text.

#![allow(missing_docs, reason = "a comment on a flattened field would become help text")]
#![allow(clippy::struct_excessive_bools, reason = "each is a flag")]

mod moment;
mod sweep;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use mettle_scenarios::time::parse_moment_ns;
use mettle_world::disk::Profile;
use mettle_world::member::Member;
use mettle_world::trace::{Topic, Window};
pub use moment::{Located, Moment};
pub use sweep::{MergeFlags, OutputFlags, SweepFlags};

use crate::console::{self, Console};
use crate::pool;

/// The default parent of report directories.
pub const REPORTS: &str = "target/simulations";
/// The directory of the smallest run, within the report of the original.
pub const SMALLEST: &str = "smallest";

/// The flags of `run`.
#[derive(Args, Debug)]
pub struct RunFlags {
    /// The seed [default: 0, or that of the plan]
    #[arg(long, value_name = "N", value_parser = seed, allow_negative_numbers = true)]
    pub seed: Option<u64>,
    /// Count the failures that this file lists, instead of failing; `etcd` is the list of etcd's bugs
    #[arg(long, value_name = "FILE")]
    pub known: Option<PathBuf>,
    /// The report directory [default: target/simulations/NAME/seed-N]
    #[arg(long, value_name = "DIR")]
    pub report_dir: Option<PathBuf>,
    /// Do not shrink a failing run (by default it is shrunk when the output is a terminal)
    #[arg(long)]
    pub no_shrink: bool,
    /// Print only a one-line result; do not shrink
    #[arg(long, conflicts_with = "json")]
    pub quiet: bool,
    /// List all that was not checked; for the built-in server, also print its log on stderr
    #[arg(long)]
    pub verbose: bool,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub json: bool,
}

impl RunFlags {
    pub fn console(&self) -> Console {
        if self.quiet {
            Console::quiet()
        } else {
            Console::new(self.json).with_verbose(self.verbose)
        }
    }

    /// Returns the time limit for shrinking a failed run, and announces it. Only a run in a terminal is shrunk unasked.
    pub fn begin_shrinking(&self) -> Option<Duration> {
        let is_wanted = !self.no_shrink && !self.json && !self.quiet && console::is_terminal();
        is_wanted.then(|| {
            self.console().text("\nshrinking for about 20 s; press Ctrl-C to stop\n");
            Duration::from_secs(20)
        })
    }
}

/// The flag that chooses the faults of a swarm.
#[derive(Args, Clone, Debug, Default)]
pub struct FaultList {
    /// Replace the list of faults that are drawn, as in kill,network; `all` has every kind that damages no data
    #[arg(long, value_name = "KINDS")]
    pub faults: Option<String>,
}

/// The flags of `plan`.
#[derive(Args, Debug)]
pub struct PlanFlags {
    /// The seed
    #[arg(long, value_name = "N", value_parser = seed, default_value = "0")]
    pub seed: u64,
    /// Print the full plan as JSON, which you can edit and run
    #[arg(long)]
    pub json: bool,
}

/// The number of parallel runs.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct Jobs {
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
}

impl Jobs {
    pub fn get(self) -> usize {
        self.jobs.map_or_else(pool::cores, usize::from)
    }
}

/// A report, and one of its findings.
#[derive(Args, Debug)]
pub struct ReportFlags {
    /// The report directory of a run
    pub report: PathBuf,
    /// Take the failure of this check, such as linearizability [default: the one with which the verdict begins]
    #[arg(long, value_name = "NAME", value_parser = |name: &str| Ok::<_, String>(mettle_scenarios::checks::in_verdict(name)))]
    pub check: Option<String>,
}

/// The flags of each command that repeats the run of a report.
#[derive(Args, Debug)]
pub struct RerunFlags {
    #[command(flatten)]
    pub of: ReportFlags,
    /// Continue even if this program does not reproduce the recorded run
    #[arg(long)]
    pub force: bool,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub json: bool,
}

/// The limits of `shrink`, `why` and `verify`.
#[derive(Args, Debug)]
pub struct SearchFlags {
    /// End the search after about this many seconds, and report the result so far
    #[arg(long, value_name = "S", default_value_t = 600)]
    pub max_seconds: u64,
    #[command(flatten)]
    pub jobs: Jobs,
}

impl SearchFlags {
    pub fn time_limit(&self) -> Duration {
        Duration::from_secs(self.max_seconds)
    }
}

/// The arguments of `save`.
#[derive(Args, Debug)]
pub struct SaveFlags {
    /// The report directory of a run
    pub report: PathBuf,
    /// The file to write, such as tests/plans/lost-write.json
    pub file: PathBuf,
    /// Spend at most this many seconds on counting the seeds with which the plan fails, for `verify`
    #[arg(long, value_name = "S", default_value_t = 60)]
    pub max_seconds: u64,
}

/// The flags of `replay`.
#[derive(Args, Debug)]
pub struct ReplayFlags {
    #[command(flatten)]
    pub rerun: RerunFlags,
    /// List all that was not checked; for the built-in server, also print its log on stderr
    #[arg(long)]
    pub verbose: bool,
    #[command(flatten)]
    pub list: ListFlags,
    #[command(flatten, next_help_heading = "Stop and show the state of every node and client")]
    pub moment: Moment,
    #[command(flatten)]
    pub debug: DebugFlags,
}

/// The filters of the event listing.
#[derive(Args, Debug)]
#[command(next_help_heading = "List events, one per line")]
pub struct ListFlags {
    /// List events from this simulated time, such as 5.4s
    #[arg(long, value_name = "TIME", value_parser = parse_moment_ns)]
    pub from: Option<u64>,
    /// List events up to this simulated time
    #[arg(long, value_name = "TIME", value_parser = parse_moment_ns)]
    pub to: Option<u64>,
    /// List only the events of this node, such as m2, and those of the whole cluster
    #[arg(long, value_name = "NODE")]
    pub node: Option<String>,
    /// List only events of these topics
    #[arg(long, value_name = "TOPIC,…", value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(Topic::ALL.map(Topic::word)).try_map(|word| word.parse::<Topic>()))]
    pub only: Vec<Topic>,
}

impl ListFlags {
    /// Returns the filter for `node`, if a listing was requested. If the replay `stops`, `--node` alone is no request.
    pub fn window(&self, node: Option<Member>, stops: bool) -> Option<Window> {
        let is_asked = self.from.is_some() || self.to.is_some() || !self.only.is_empty();
        (is_asked || self.node.is_some() && !stops).then(|| Window {
            from_ns: self.from.unwrap_or(0),
            to_ns: self.to.unwrap_or(u64::MAX),
            member: node,
            only: self.only.clone(),
        })
    }
}

/// The process to look inside.
#[derive(Args, Debug)]
#[command(next_help_heading = "Look inside a process, with --at or --before-violation")]
pub struct DebugFlags {
    /// Instead of stopping, let gdb attach to this node, or to a process such as m2:postgres [default: the operation's node]
    #[arg(long, value_name = "NODE", num_args = 0..=1, default_missing_value = "", requires = "moment", conflicts_with = "json")]
    pub gdb: Option<String>,
    /// Serve gdb on the standard streams, for `target remote | COMMAND`
    #[arg(long, requires = "gdb", conflicts_with = "ListFlags")]
    pub stdio: bool,
    /// Also write a core file of this node or process into the report
    #[arg(long, value_name = "NODE", requires = "moment", conflicts_with = "gdb")]
    pub core: Option<String>,
    /// Run this shell command on the node of --node or of the operation, and print its output
    #[arg(long, value_name = "COMMAND", requires = "moment", conflicts_with_all = ["gdb", "core", "json"])]
    pub exec: Option<String>,
}

impl DebugFlags {
    /// Returns the target of `--gdb`. Without a value, that is the node that has served the operation of `--at`.
    pub fn gdb_target(&self, located: Option<&Located>) -> Result<Option<String>, String> {
        match self.gdb.as_deref() {
            Some("") => located
                .and_then(|it| it.node.clone())
                .map(Some)
                .ok_or_else(|| "name a node after `--gdb`, such as m2".to_owned()),
            target => Ok(target.map(str::to_owned)),
        }
    }
}

/// Parses a seed.
pub fn seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("expected an integer from 0 to {}", u64::MAX))
}

/// Parses the value of `--file-system`.
pub fn file_system(text: &str) -> Result<Profile, &'static str> {
    serde_json::from_value(text.into()).map_err(|_| "expected journalled, posix or unordered")
}

/// Returns the option that [`file_system`] parses.
pub fn file_system_option(profile: Profile) -> String {
    format!("--file-system={}", serde_json::json!(profile).as_str().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_alone_is_listed_unless_the_run_stops() {
        let flags =
            ListFlags { from: None, to: None, node: Some("m1".to_owned()), only: Vec::new() };
        assert!(flags.window(Some(Member::first()), false).is_some());
        assert!(flags.window(Some(Member::first()), true).is_none());
    }
}
