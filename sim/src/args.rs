//! The words that each command takes.

mod real;
mod seeds;
mod sweep;

use std::path::PathBuf;

use clap::Args;
use mettle_scenarios::planted::{Bug, Plant};
pub(crate) use real::RealArgs;
pub(crate) use seeds::Seeds;
pub(crate) use sweep::{MergeArgs, SweepArgs};

/// `run`
#[derive(Args, Debug)]
pub(crate) struct RunArgs {
    /// A scenario file, its name such as faults/standard, or a plan (.json) that was kept
    pub(crate) scenario: String,
    /// The seed [default: that of a plan; else drawn and printed]
    #[arg(long, value_name = "N", value_parser = seed, allow_negative_numbers = true)]
    pub(crate) seed: Option<u64>,
    /// Wake a planted bug, in one member or in all; can be repeated
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    /// One JSON object on standard output, everything else on standard error
    #[arg(long)]
    pub(crate) json: bool,
    /// Where to write the report [default: target/reports/SCENARIO-SEED[-PLANTS]]
    #[arg(long, value_name = "DIR")]
    pub(crate) report_dir: Option<PathBuf>,
    /// After a failure on a terminal, do not look for a smaller run
    #[arg(long)]
    pub(crate) no_shrink: bool,
    /// The seed, then one line for the run, and no search for a smaller one
    #[arg(long, conflicts_with = "json")]
    pub(crate) quiet: bool,
    #[command(flatten)]
    pub(crate) log: LogArgs,
}

/// `new`
#[derive(Args, Debug)]
pub(crate) struct NewArgs {
    /// Folder and name below scenarios/, such as faults/mine
    pub(crate) name: String,
}

/// `plan`
#[derive(Args, Debug)]
pub(crate) struct PlanArgs {
    /// A scenario file, or its name such as faults/standard
    pub(crate) scenario: String,
    /// The seed
    #[arg(long, value_name = "N", value_parser = seed, default_value = "1")]
    pub(crate) seed: u64,
    /// Wake a planted bug in the plan
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    /// The whole plan as JSON, which can be edited, and run with `run FILE.json`
    #[arg(long)]
    pub(crate) json: bool,
}

/// `save`
#[derive(Args, Debug)]
pub(crate) struct SaveArgs {
    /// A report directory, or a plan (.json)
    #[arg(value_name = "REPORT_DIR_OR_PLAN")]
    pub(crate) plan: PathBuf,
    /// The file to write, such as scenarios/regressions/lost-write.json
    pub(crate) file: PathBuf,
}

/// `list`
#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// List the probes instead: rare paths of a member that a fault can wait for
    #[arg(long)]
    pub(crate) probes: bool,
}

/// `faults`
#[derive(Args, Debug)]
pub(crate) struct FaultsArgs {
    /// Only this fault, with all its keys
    pub(crate) fault: Option<String>,
}

/// What is shown of the servers' log
#[derive(Args, Debug)]
pub(crate) struct LogArgs {
    /// Show the servers' log on standard error: simulated time, member, level, room, event
    #[arg(long)]
    verbose: bool,
    /// Show what this filter lets through, such as mettle_server::consensus=trace,h2=debug
    #[arg(long, value_name = "FILTER", conflicts_with = "verbose")]
    log: Option<String>,
}

impl LogArgs {
    /// The filter, if anything is to be shown.
    pub(crate) fn filter(&self) -> Option<String> {
        let usual = self.verbose.then(|| "mettle_server=debug".to_owned());
        self.log.clone().or(usual)
    }
}

/// `same`
#[derive(Args, Debug)]
pub(crate) struct SameArgs {
    /// Scenario files, names such as faults/standard, or folders of them
    #[arg(required = true, value_name = "SCENARIO_OR_FOLDER")]
    pub(crate) scenarios: Vec<String>,
    /// One seed
    #[arg(long, value_name = "N", value_parser = seed, allow_negative_numbers = true)]
    #[arg(required_unless_present = "seeds", conflicts_with = "seeds")]
    pub(crate) seed: Option<u64>,
    /// Seeds and ranges, such as 0..100 (without 100) or 3,9
    #[arg(long, value_name = "SEEDS")]
    pub(crate) seeds: Option<Seeds>,
}

impl SameArgs {
    /// The seeds that were asked for.
    pub(crate) fn seeds(&self) -> impl Iterator<Item = u64> + Clone + use<> {
        let several = self.seeds.clone().unwrap_or_default();
        self.seed.into_iter().chain(several.all())
    }
}

/// `replay`
#[derive(Args, Debug)]
pub(crate) struct ReplayArgs {
    /// A report folder, as `run`, `sweep` and `shrink` write them
    pub(crate) report_dir: PathBuf,
    /// With --before-violation: before what this checker found, such as linearizability
    #[arg(long, value_name = "NAME", requires = "before_violation", value_parser = check)]
    pub(crate) checker: Option<String>,
    /// One JSON object on standard output, everything else on standard error
    #[arg(long)]
    pub(crate) json: bool,
    /// Go on even if this build makes another run of the plan than the report recorded
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) look: LookArgs,
    #[command(flatten)]
    pub(crate) stop: StopArgs,
    #[command(flatten)]
    pub(crate) log: LogArgs,
}

/// `shrink`
#[derive(Args, Debug)]
pub(crate) struct ShrinkArgs {
    /// The report folder of a run that failed, or a plan (.json)
    #[arg(value_name = "REPORT_DIR_OR_PLAN")]
    pub(crate) plan: PathBuf,
    /// Keep to what this checker found, such as linearizability [default: what was found first]
    #[arg(long, value_name = "NAME", value_parser = check)]
    pub(crate) checker: Option<String>,
    /// Runs at a time [default: one for each core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
    /// Try so many candidates at most
    #[arg(long, value_name = "N")]
    pub(crate) max_runs: Option<u64>,
    /// End after about so long, the first run and the report included
    #[arg(long, value_name = "SECONDS")]
    pub(crate) max_seconds: Option<u64>,
    /// One JSON object on standard output, everything else on standard error
    #[arg(long)]
    pub(crate) json: bool,
    /// Go on even if this build makes another run of the plan than the report recorded
    #[arg(long)]
    pub(crate) force: bool,
    /// Where to write the result [default: target/shrunk/SCENARIO-SEED]
    #[arg(long, value_name = "DIR")]
    pub(crate) report_dir: Option<PathBuf>,
}

/// `why`
#[derive(Args, Debug)]
pub(crate) struct WhyArgs {
    /// The report folder of a run that failed; one that takes long is made small first
    pub(crate) report_dir: PathBuf,
    /// Ask about what this checker found, such as linearizability [default: what the run was made small
    /// for, or what was found first]
    #[arg(long, value_name = "NAME", value_parser = check)]
    pub(crate) checker: Option<String>,
    /// Answer after so long, with what is known by then
    #[arg(long, value_name = "SECONDS", default_value_t = 110)]
    pub(crate) max_seconds: u64,
    /// Go on even if this build makes another run of the plan than the report recorded
    #[arg(long)]
    pub(crate) force: bool,
    /// Try so many futures of each instant
    #[arg(long, value_name = "N", default_value_t = 8)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) futures: u16,
    /// Runs at a time [default: one for each core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
    /// One JSON object on standard output, everything else on standard error
    #[arg(long)]
    pub(crate) json: bool,
}

/// What events can be about.
pub(crate) const TOPICS: [&str; 8] =
    ["raft", "rpc", "disk", "net", "fault", "proc", "probe", "log"];

/// Which events are listed: time, place, topic, and what happened
#[derive(Args, Debug)]
#[command(next_help_heading = "List events, one a line")]
pub(crate) struct LookArgs {
    /// From this moment of the run, such as 5.4s
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub(crate) from: Option<u64>,
    /// To this moment of the run
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub(crate) to: Option<u64>,
    /// Only what happens at this member, and at none; with --at and its like, only this member
    #[arg(long, value_name = "MEMBER", value_parser = member)]
    pub(crate) member: Option<u8>,
    /// Only events about this; net with its bytes
    #[arg(long, value_name = "TOPIC,…", value_delimiter = ',', value_parser = TOPICS)]
    pub(crate) only: Vec<String>,
}

/// Where a replay stops and shows every member and client
#[derive(Args, Debug)]
#[command(next_help_heading = "Stop, and show every member and client")]
#[group(multiple = false)]
pub(crate) struct StopArgs {
    /// At this moment of the run, such as 12.345s
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub(crate) at: Option<u64>,
    /// After this event: a line of trace.ndjson
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) event: Option<u64>,
    /// Right before what was found first, or what the run was made small for
    #[arg(long)]
    pub(crate) before_violation: bool,
}

/// `planted`
#[derive(Args, Debug)]
pub(crate) struct PlantedArgs {
    #[command(flatten)]
    pub(crate) hunt: HuntArgs,
    /// Do not ask whether the clean server passes the same seeds
    #[arg(long)]
    pub(crate) without_clean: bool,
    /// Measure how many runs of swarm/everything it takes until a bug is caught, from so many first
    /// seeds; the same command goes on
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1000))]
    pub(crate) starts: Option<u64>,
    /// Make the first catch of each bug small, which takes two minutes at most
    #[arg(long, requires = "starts")]
    pub(crate) shrink: bool,
    /// Write what was measured to scenarios/planted/TRACK_RECORD.md, and keep the smallest runs beside it
    #[arg(long, requires = "starts", conflicts_with = "scenario")]
    pub(crate) record: bool,
    /// Run the saved plans instead: each must fail with its bug, and pass without
    #[arg(long, conflicts_with_all = ["starts", "without_clean"])]
    pub(crate) kept: bool,
    /// Rewrite each saved plan that is stale: with another seed, or else from a new search
    #[arg(long, requires = "kept")]
    pub(crate) renew: bool,
}

/// `ablate`, and what `planted` shares with it
#[derive(Args, Debug)]
pub(crate) struct HuntArgs {
    /// Bugs; all when absent
    #[arg(value_name = "BUG")]
    pub(crate) bugs: Vec<Bug>,
    /// Give up on a bug after so many seeds [default: the limit in the table of planted bugs]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub(crate) max_seeds: Option<u64>,
    /// Look in this scenario instead of the one that is there for the bug
    #[arg(long, value_name = "SCENARIO")]
    pub(crate) scenario: Option<String>,
    /// Runs at a time [default: one for each core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
    /// One JSON object on standard output, everything else on standard error
    #[arg(long)]
    pub(crate) json: bool,
}

/// Reads a seed.
fn seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("write a whole number from 0 to {}", u64::MAX))
}

/// Reads a moment of a run, in seconds if no unit says otherwise; answers nanoseconds.
fn moment(text: &str) -> Result<u64, String> {
    let unit = if text.trim_end().ends_with(|c: char| c.is_ascii_digit()) { "s" } else { "" };
    let ns = mettle_scenarios::time::parse_ns(&format!("{}{unit}", text.trim()));
    ns.map_err(|_| "write a moment of the run, such as 5.4s or 870ms".to_owned())
}

/// Reads a member: `m2`.
fn member(text: &str) -> Result<u8, String> {
    let number = text.strip_prefix('m').and_then(|number| number.parse().ok());
    number.filter(|number| *number > 0).ok_or_else(|| "write a member, such as m2".to_owned())
}

/// Takes the id or the long name of a check.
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
        assert_eq!(member("m2"), Ok(2));
        assert!(["2", "m0", "m300"].iter().all(|text| member(text).is_err()));
    }
}
