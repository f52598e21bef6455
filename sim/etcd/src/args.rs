//! Command-line arguments of each subcommand. The doc comments on the fields are the help text.

mod real;
mod sweep;

use std::path::PathBuf;

use clap::Args;
use mettle_cluster::target::executable::Programs;
use mettle_scenarios::planted::{Bug, Plant};
use mettle_sweep::Seeds;
use mettle_sweep::flags::{
    FaultList, Moment, PlanFlags, ReplayFlags, RerunFlags, RunFlags, SearchFlags, seed,
};
pub(crate) use real::RealArgs;
pub(crate) use sweep::SweepArgs;

/// Arguments of `run`
#[derive(Args, Debug)]
pub(crate) struct RunArgs {
    /// Scenario file, scenario name such as faults/standard, or saved plan (.json)
    pub(crate) scenario: String,
    #[command(flatten)]
    pub(crate) flags: RunFlags,
    #[command(flatten)]
    pub(crate) faults: FaultList,
    /// Enable a planted bug on one member or on all; can be repeated
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    #[command(flatten)]
    pub(crate) log: LogArgs,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Arguments of `plan`
#[derive(Args, Debug)]
pub(crate) struct PlanArgs {
    /// Scenario file, or scenario name such as faults/standard
    pub(crate) scenario: String,
    #[command(flatten)]
    pub(crate) flags: PlanFlags,
    #[command(flatten)]
    pub(crate) faults: FaultList,
    /// Enable a planted bug in the plan
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Server log options
#[derive(Args, Debug)]
pub(crate) struct LogArgs {
    /// Print the log lines that match this filter, such as mettle_core::consensus=trace,h2=debug
    #[arg(long, value_name = "FILTER", conflicts_with = "verbose")]
    log: Option<String>,
}

impl LogArgs {
    /// Returns the tracing filter, or `None` if no log was requested.
    pub(crate) fn filter(&self, is_verbose: bool) -> Option<String> {
        self.log.clone().or(is_verbose.then(|| "mettle_server=debug,mettle_core=debug".to_owned()))
    }
}

/// Arguments of `replay`
#[derive(Args, Debug)]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    pub(crate) log: LogArgs,
    /// Stop after this event (a line number in trace.ndjson)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..), conflicts_with = "moment")]
    pub(crate) event: Option<u64>,
    #[command(flatten)]
    pub(crate) executables: Programs,
    #[command(flatten)]
    pub(crate) flags: ReplayFlags,
}

/// Arguments of `export`
#[derive(Args, Debug)]
pub(crate) struct ExportArgs {
    /// The report directory of a run
    pub(crate) report: PathBuf,
    /// A new or empty directory, which gets one data directory per member
    pub(crate) directory: PathBuf,
    /// Continue even if this program does not reproduce the recorded run
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) executables: Programs,
    #[command(flatten, next_help_heading = "Take the files before the end of the run")]
    pub(crate) moment: Moment,
}

/// Arguments of `shrink`
#[derive(Args, Debug)]
pub(crate) struct ShrinkArgs {
    #[command(flatten)]
    pub(crate) rerun: RerunFlags,
    #[command(flatten)]
    pub(crate) limits: SearchFlags,
    /// Maximum number of candidate plans to try
    #[arg(long, value_name = "N")]
    pub(crate) max_runs: Option<u64>,
    /// Output directory [default: REPORT/smallest]
    #[arg(long, value_name = "DIR")]
    pub(crate) report_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Arguments of `why`
#[derive(Args, Debug)]
pub(crate) struct WhyArgs {
    #[command(flatten)]
    pub(crate) rerun: RerunFlags,
    #[command(flatten)]
    pub(crate) limits: SearchFlags,
    /// Number of reseeded continuations to run from each point in time
    #[arg(long, value_name = "N", default_value_t = 8)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) futures: u16,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Arguments of `verify`
#[derive(Args, Debug)]
pub(crate) struct VerifyArgs {
    /// The report directory of a failed run, or a saved plan (.json)
    #[arg(value_name = "REPORT_OR_PLAN")]
    pub(crate) path: PathBuf,
    /// Enable a planted bug; a report keeps its own, and a saved plan has none
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    #[command(flatten)]
    pub(crate) limits: SearchFlags,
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
