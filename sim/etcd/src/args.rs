//! Command-line arguments of each subcommand. The doc comments on the fields are the help text.

mod real;
mod sweep;

use std::path::PathBuf;

use clap::Args;
use mettle_cluster::target::executable::Programs;
use mettle_scenarios::planted::{Bug, Plant};
use mettle_scenarios::time::parse_moment_ns as moment;
use mettle_sweep::Seeds;
pub(crate) use real::RealArgs;
pub(crate) use sweep::SweepArgs;

use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;

/// Arguments of `run`
#[derive(Args, Debug)]
pub(crate) struct RunArgs {
    /// Scenario file, scenario name such as faults/standard, or saved plan (.json)
    pub(crate) scenario: String,
    /// Random seed [default: the plan's seed; for a scenario, a random one, which is printed]
    #[arg(long, value_name = "N", value_parser = seed, allow_negative_numbers = true)]
    pub(crate) seed: Option<u64>,
    /// Enable a planted bug on one member or on all; can be repeated
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub(crate) json: bool,
    /// Report directory [default: target/reports/SCENARIO-SEED[-PLANTS]]
    #[arg(long, value_name = "DIR")]
    pub(crate) report_dir: Option<PathBuf>,
    /// Do not shrink a failing run (by default it is shrunk when the output is a terminal)
    #[arg(long)]
    pub(crate) no_shrink: bool,
    /// Print only a one-line result, and the seed if it was chosen at random; do not shrink
    #[arg(long, conflicts_with = "json")]
    pub(crate) quiet: bool,
    /// Count the failures that this file lists, instead of failing; `etcd` is the list of etcd's bugs
    #[arg(long, value_name = "FILE")]
    pub(crate) known: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) log: LogArgs,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Arguments of `crashes`
#[derive(Args, Debug)]
pub(crate) struct CrashesArgs {
    /// Scenario file, or scenario name such as crashes/vote
    pub(crate) scenario: String,
    /// Random seed
    #[arg(long, value_name = "N", value_parser = seed, default_value = "1")]
    pub(crate) seed: u64,
    /// Enable a planted bug on one member or on all; can be repeated
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    /// Do not crash again during the recovery
    #[arg(long)]
    pub(crate) once: bool,
    /// Run at most N of the first crashes and N of the second, spread evenly [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) max_runs: Option<u64>,
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Arguments of `new`
#[derive(Args, Debug)]
pub(crate) struct NewArgs {
    /// Path of the new scenario under scenarios/, such as faults/mine
    pub(crate) name: String,
}

/// Arguments of `plan`
#[derive(Args, Debug)]
pub(crate) struct PlanArgs {
    /// Scenario file, or scenario name such as faults/standard
    pub(crate) scenario: String,
    /// Random seed
    #[arg(long, value_name = "N", value_parser = seed, default_value = "1")]
    pub(crate) seed: u64,
    /// Enable a planted bug in the plan
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    /// Print the full plan as JSON, which you can edit and run with `run FILE.json`
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Arguments of `save`
#[derive(Args, Debug)]
pub(crate) struct SaveArgs {
    /// Report directory, or plan (.json)
    #[arg(value_name = "REPORT_DIR_OR_PLAN")]
    pub(crate) plan: PathBuf,
    /// Output file, such as scenarios/regressions/lost-write.json
    pub(crate) file: PathBuf,
}

/// Arguments of `known`
#[derive(Args, Debug)]
pub(crate) struct KnownArgs {
    /// Report directory of a failed run; a shrunk one gives a better signature
    pub(crate) report_dir: PathBuf,
    /// Take the violation of this check, such as linearizability [default: the first violation]
    #[arg(long = "check", value_name = "NAME", value_parser = check)]
    pub(crate) checker: Option<String>,
}

/// Arguments of `list`
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// List the probes instead: named points in the server's code that can trigger a fault
    #[arg(long)]
    pub(crate) probes: bool,
    /// List the checks during a run instead: each id, with the long name that JSON uses
    #[arg(long, conflicts_with = "probes")]
    pub(crate) checks: bool,
}

/// Arguments of `faults`
#[derive(Args, Debug)]
pub(crate) struct FaultsArgs {
    /// Show only this fault, with all its scenario keys
    pub(crate) fault: Option<String>,
}

/// Server log options
#[derive(Args, Debug)]
pub(crate) struct LogArgs {
    /// List all that was not checked, and print the servers' log on stderr: simulated time, member, level, module, event
    #[arg(long)]
    pub(crate) verbose: bool,
    /// Print the log lines that match this filter, such as mettle_core::consensus=trace,h2=debug
    #[arg(long, value_name = "FILTER", conflicts_with = "verbose")]
    log: Option<String>,
}

impl LogArgs {
    /// Returns the tracing filter, or `None` if no log was requested.
    pub(crate) fn filter(&self) -> Option<String> {
        let default = self.verbose.then(|| "mettle_server=debug,mettle_core=debug".to_owned());
        self.log.clone().or(default)
    }
}

/// Arguments of `same`
#[derive(Args, Debug)]
pub(crate) struct SameArgs {
    /// Scenario files, scenario names such as faults/standard, or directories of scenarios
    #[arg(required = true, value_name = "SCENARIO_OR_DIR")]
    pub(crate) scenarios: Vec<String>,
    /// A single seed
    #[arg(long, value_name = "N", value_parser = seed, allow_negative_numbers = true)]
    #[arg(required_unless_present = "seeds", conflicts_with = "seeds")]
    pub(crate) seed: Option<u64>,
    /// Seeds and ranges, such as 0..100 (100 excluded) or 3,9
    #[arg(long, value_name = "SEEDS")]
    pub(crate) seeds: Option<Seeds>,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

impl SameArgs {
    /// Returns the seeds given with `--seed` or `--seeds`.
    pub(crate) fn seeds(&self) -> impl Iterator<Item = u64> + Clone + use<> {
        let several = self.seeds.clone().unwrap_or_default();
        self.seed.into_iter().chain(several.all())
    }
}

/// Arguments of `replay`
#[derive(Args, Debug)]
pub(crate) struct ReplayArgs {
    /// Report directory written by `run`, `sweep` or `shrink`
    pub(crate) report_dir: PathBuf,
    /// With --before-violation: stop before the violation of this check, such as linearizability
    #[arg(long = "check", value_name = "NAME", value_parser = check)]
    #[arg(requires = "before_violation")]
    pub(crate) checker: Option<String>,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub(crate) json: bool,
    /// Continue even if this build does not reproduce the recorded run
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) look: LookArgs,
    #[command(flatten)]
    pub(crate) stop: StopArgs,
    #[command(flatten)]
    pub(crate) debug: DebugArgs,
    #[command(flatten)]
    pub(crate) log: LogArgs,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Arguments of `export`
#[derive(Args, Debug)]
pub(crate) struct ExportArgs {
    /// Report directory written by `run`, `sweep` or `shrink`
    pub(crate) report_dir: PathBuf,
    /// A new or empty directory, which gets one data directory per member
    pub(crate) directory: PathBuf,
    /// Take the files at this simulated time, such as 12.345s [default: the end of the run]
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub(crate) at: Option<u64>,
    /// Take the files just before the first violation
    #[arg(long, conflicts_with = "at")]
    pub(crate) before_violation: bool,
    /// Continue even if this build does not reproduce the recorded run
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Arguments of `shrink`
#[derive(Args, Debug)]
pub(crate) struct ShrinkArgs {
    /// Report directory of a failed run, or plan (.json)
    #[arg(value_name = "REPORT_DIR_OR_PLAN")]
    pub(crate) plan: PathBuf,
    /// Preserve the violation of this check, such as linearizability [default: the first violation]
    #[arg(long = "check", value_name = "NAME", value_parser = check)]
    pub(crate) checker: Option<String>,
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
    /// Maximum number of candidate plans to try
    #[arg(long, value_name = "N")]
    pub(crate) max_runs: Option<u64>,
    /// Approximate time limit, including the initial run and writing the report
    #[arg(long, value_name = "SECONDS")]
    pub(crate) max_seconds: Option<u64>,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub(crate) json: bool,
    /// Continue even if this build does not reproduce the recorded run
    #[arg(long)]
    pub(crate) force: bool,
    /// Output directory [default: target/shrunk/SCENARIO-SEED]
    #[arg(long, value_name = "DIR")]
    pub(crate) report_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Arguments of `why`
#[derive(Args, Debug)]
pub(crate) struct WhyArgs {
    /// Report directory of a failed run; a slow run is shrunk first
    pub(crate) report_dir: PathBuf,
    /// Analyze the violation of this check, such as linearizability [default: the violation that the run was shrunk
    /// for, or else the first one]
    #[arg(long = "check", value_name = "NAME", value_parser = check)]
    pub(crate) checker: Option<String>,
    /// Time limit; when it expires, a partial result is printed
    #[arg(long, value_name = "SECONDS", default_value_t = 110)]
    pub(crate) max_seconds: u64,
    /// Continue even if this build does not reproduce the recorded run
    #[arg(long)]
    pub(crate) force: bool,
    /// Number of reseeded continuations to run from each point in time
    #[arg(long, value_name = "N", default_value_t = 8)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) futures: u16,
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Event topics that `--only` accepts.
pub(crate) const TOPICS: [&str; 8] =
    ["raft", "rpc", "disk", "net", "fault", "proc", "probe", "log"];

/// Filters for the event listing, which shows time, member, topic and description
#[derive(Args, Debug)]
#[command(next_help_heading = "List events, one per line")]
pub(crate) struct LookArgs {
    /// List events from this simulated time, such as 5.4s
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub(crate) from: Option<u64>,
    /// List events up to this simulated time
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub(crate) to: Option<u64>,
    /// List only the events of this member (m2), proxy or cache (cache1), and cluster-wide ones; when stopping, show only this member
    #[arg(long, value_name = "MEMBER", value_parser = member)]
    pub(crate) member: Option<Host>,
    /// List only events of these topics; net includes the bytes sent
    #[arg(long, value_name = "TOPIC,…", value_delimiter = ',', value_parser = TOPICS)]
    pub(crate) only: Vec<String>,
}

/// The point at which a replay stops and prints the state of every member and client
#[derive(Args, Debug)]
#[command(next_help_heading = "Stop and show the state of every member and client")]
#[group(multiple = false)]
pub(crate) struct StopArgs {
    /// Stop at the first event at or after this simulated time, such as 12.345s
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub(crate) at: Option<u64>,
    /// Stop after this event (a line number in trace.ndjson)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) event: Option<u64>,
    /// Stop just before the violation that the run was shrunk for, or else the first violation
    #[arg(long)]
    pub(crate) before_violation: bool,
}

/// The process of an executable to look inside, at the point at which the replay stops
#[derive(Args, Debug)]
#[command(next_help_heading = "Look inside an executable, with --at or --before-violation")]
pub(crate) struct DebugArgs {
    /// Instead of stopping, let gdb attach to this member, such as m2
    #[arg(long, value_name = "MEMBER", requires = "StopArgs", conflicts_with_all = ["event", "json"])]
    pub(crate) gdb: Option<mettle_debugger::Target>,
    /// Serve gdb on the standard streams, for `target remote | COMMAND`
    #[arg(long, requires = "gdb", conflicts_with = "LookArgs")]
    pub(crate) stdio: bool,
    /// Also write a core file of this member into the report
    #[arg(long, value_name = "MEMBER", requires = "StopArgs", conflicts_with = "gdb")]
    pub(crate) core: Option<mettle_debugger::Target>,
}

/// Arguments of `planted`
#[derive(Args, Debug)]
pub(crate) struct PlantedArgs {
    #[command(flatten)]
    pub(crate) hunt: SearchArgs,
    /// Skip checking that the same seeds pass without the bug
    #[arg(long)]
    pub(crate) without_clean: bool,
    /// Measure how many runs of swarm/everything it takes to catch each bug, from N different starting seeds; rerun
    /// the command to resume
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub(crate) starts: Option<u64>,
    /// Shrink each bug's first failing run, for at most two minutes
    #[arg(long, requires = "starts")]
    pub(crate) shrink: bool,
    /// Write the table to docs/reference/track-record.md, and save the shrunk plans
    #[arg(long, requires = "starts", conflicts_with = "scenario")]
    pub(crate) record: bool,
    /// Run the saved plans instead: each must fail with its bug and pass without it
    #[arg(long = "saved", conflicts_with_all = ["starts", "without_clean"])]
    pub(crate) kept: bool,
    /// Replace each stale saved plan, with another seed or with the result of a new search
    #[arg(long, requires = "kept")]
    pub(crate) renew: bool,
}

/// Arguments of `ablate`, shared with `planted`
#[derive(Args, Debug)]
pub(crate) struct SearchArgs {
    /// Planted bugs to search for [default: all]
    #[arg(value_name = "BUG")]
    pub(crate) bugs: Vec<Bug>,
    /// Give up on a bug after this many seeds [default: the bug's limit in planted.toml]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub(crate) max_seeds: Option<u64>,
    /// Search this scenario instead of the bug's own
    #[arg(long, value_name = "SCENARIO")]
    pub(crate) scenario: Option<String>,
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub(crate) json: bool,
}

fn seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("expected an integer from 0 to {}", u64::MAX))
}

/// Parses a member name such as `m2` into its number.
fn member(text: &str) -> Result<Host, String> {
    let members = Member::all(u8::MAX.into()).map(Host::Member);
    let clients = (0..10).map(ClientNumber::with_cache).chain([ClientNumber::PROXY]);
    let found = members.chain(clients.map(Host::Client)).find(|it| it.to_string() == text);
    found.ok_or_else(|| "expected a member such as m2, a cache such as cache1, or proxy".to_owned())
}

/// Converts a check's id or long name to the name that verdicts use.
#[allow(clippy::unnecessary_wraps, reason = "the signature of a clap parser")]
fn check(name: &str) -> Result<String, String> {
    Ok(mettle_scenarios::checks::in_verdict(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_and_members() {
        assert_eq!(moment("12.345678901s"), Ok(12_345_678_901));
        assert_eq!((moment("5.4"), moment("870 ms")), (Ok(5_400_000_000), Ok(870_000_000)));
        assert!(["-1s", "soon", "s", "NaN"].iter().all(|text| moment(text).is_err()));
        assert_eq!(member("m2"), Ok(Host::Member(Member::new(2))));
        assert_eq!(member("proxy"), Ok(Host::Client(ClientNumber::PROXY)));
        assert!(["2", "m0", "m300"].iter().all(|text| member(text).is_err()));
    }
}
