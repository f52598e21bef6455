//! Command-line arguments of `sweep` and `merge`.

use std::path::PathBuf;

use clap::Args;
use mettle_cluster::target::executable::Programs;
use mettle_scenarios::planted::Plant;
use mettle_sweep::Shard;

use super::Seeds;
use super::sample_rate::SampleRate;

/// Arguments of `sweep`
#[derive(Args, Debug)]
pub(crate) struct SweepArgs {
    /// Scenario files, scenario names, plans (.json), or directories of either
    #[arg(required = true, value_name = "SCENARIO_OR_DIR")]
    pub(crate) scenarios: Vec<String>,
    /// Enable a planted bug in every run, on one member or on all; can be repeated
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    /// Seeds and ranges, such as 0..100 (100 excluded) or 3,9
    #[arg(long, value_name = "SEEDS")]
    #[arg(required_unless_present_all = ["fresh", "hours"])]
    pub(crate) seeds: Option<Seeds>,
    /// Use a block of seeds derived from today's date (UTC); --seeds gives offsets into the block
    #[arg(long)]
    pub(crate) fresh: bool,
    /// With --fresh: derive the seeds from this text, such as a commit hash, instead of the date
    #[arg(long, value_name = "TEXT", requires = "fresh")]
    pub(crate) seed_base: Option<String>,
    /// Count the failures that this file lists, instead of failing; `etcd` is the list of etcd's bugs
    #[arg(long, value_name = "FILE")]
    pub(crate) known: Option<PathBuf>,
    /// Start no more runs after this many failures
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) max_failures: Option<u64>,
    /// Start no more runs after this many hours, such as 0.5; the sweep passes if no run failed and each scenario had one
    #[arg(long, value_name = "H", value_parser = hours)]
    pub(crate) hours: Option<f64>,
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
    /// Run only shard I of N; `merge` combines the shards' results
    #[arg(long, value_name = "I/N", default_value_t = Shard::WHOLE)]
    pub(crate) shard: Shard,
    /// Append each result to this checkpoint file; rerun the command to resume from it
    #[arg(long = "checkpoint", alias = "keep", value_name = "FILE")]
    pub(crate) keep: Option<PathBuf>,
    /// Check determinism: repeat this percentage of the passing runs in a different environment
    #[arg(long, value_name = "PERCENT", default_value = "0%", hide_default_value = true)]
    pub(crate) same: SampleRate,
    /// During the sweep, shrink each failure that gets a report, for at most 110 s each
    #[arg(long)]
    pub(crate) shrink: bool,
    /// Write the results to this file as JUnit XML: one suite per scenario, one case per seed
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Directory of the failure reports and of the page, sweep.html [default: target/reports]
    #[arg(long, value_name = "DIR")]
    pub(crate) report_dir: Option<PathBuf>,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) executables: Programs,
}

/// Arguments of `merge`
#[derive(Args, Debug)]
pub(crate) struct MergeArgs {
    /// Checkpoint files that the shards of one sweep wrote with --checkpoint
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Directory of the page, sweep.html [default: target/reports]
    #[arg(long, value_name = "DIR")]
    pub(crate) report_dir: Option<PathBuf>,
    /// Write the results to this file as JUnit XML: one suite per scenario, one case per seed
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub(crate) json: bool,
}

/// Parses the value of `--hours`.
fn hours(text: &str) -> Result<f64, String> {
    let hours = text.parse().ok().filter(|hours| *hours > 0.0 && *hours <= 10_000.0);
    hours.ok_or_else(|| "expected a positive number of hours, such as 8 or 0.5".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hours_may_be_fractional() {
        assert_eq!((hours("8"), hours("0.25")), (Ok(8.0), Ok(0.25)));
        assert!(["0", "-1", "NaN", "inf", "8h"].iter().all(|text| hours(text).is_err()));
    }
}
