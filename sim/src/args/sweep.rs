//! The words of `sweep` and `merge`.

use std::path::PathBuf;

use clap::Args;
use mettle_scenarios::planted::Plant;

use super::Seeds;
use crate::share::{Shard, Share};

/// `sweep`
#[derive(Args, Debug)]
pub(crate) struct SweepArgs {
    /// Scenario files, names or directories of them, or plans (.json)
    #[arg(required = true, value_name = "SCENARIO_OR_FOLDER")]
    pub(crate) scenarios: Vec<String>,
    /// Wake a planted bug in every run, in one member or in all; can be repeated
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    /// Seeds and ranges, such as 0..100 (without 100) or 3,9
    #[arg(long, value_name = "SEEDS")]
    #[arg(required_unless_present_all = ["fresh", "hours"])]
    pub(crate) seeds: Option<Seeds>,
    /// Seeds of this day (UTC) that no other day has; --seeds counts from the first of them
    #[arg(long)]
    pub(crate) fresh: bool,
    /// With --fresh: seeds of this text, such as a commit, instead of the day
    #[arg(long, value_name = "TEXT", requires = "fresh")]
    pub(crate) seed_base: Option<String>,
    /// Begin no further run after so many failures
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) max_failures: Option<u64>,
    /// Begin no further run after so many hours, such as 0.5; without a failure that is a pass
    #[arg(long, value_name = "H", value_parser = hours)]
    pub(crate) hours: Option<f64>,
    /// Runs at a time [default: one for each core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
    /// Make only share I of N of the runs; `merge` puts the shares together
    #[arg(long, value_name = "I/N", default_value_t = Shard::WHOLE)]
    pub(crate) shard: Shard,
    /// Keep every run in this file as it ends; the same command goes on where the file ends
    #[arg(long, value_name = "FILE")]
    pub(crate) keep: Option<PathBuf>,
    /// Make this share of the passes twice, in other surroundings; both must come to the same
    #[arg(long, value_name = "PERCENT", default_value = "0%", hide_default_value = true)]
    pub(crate) same: Share,
    /// Shrink each failure that keeps a report while the sweep goes on, for at most 110 s each
    #[arg(long)]
    pub(crate) shrink: bool,
    /// Write every run to this file as JUnit XML: a suite for each scenario, a case for each seed
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Write the reports of failures below this folder [default: target/reports]
    #[arg(long, value_name = "DIR")]
    pub(crate) report_dir: Option<PathBuf>,
    /// One JSON object on standard output, everything else on standard error
    #[arg(long)]
    pub(crate) json: bool,
}

/// `merge`
#[derive(Args, Debug)]
pub(crate) struct MergeArgs {
    /// The files that the shares of one sweep kept with --keep
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Write every run to this file as JUnit XML: a suite for each scenario, a case for each seed
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// One JSON object on standard output, everything else on standard error
    #[arg(long)]
    pub(crate) json: bool,
}

/// Reads a budget of hours.
fn hours(text: &str) -> Result<f64, String> {
    let hours = text.parse().ok().filter(|hours| *hours > 0.0 && *hours <= 10_000.0);
    hours.ok_or_else(|| "write a number of hours above 0, such as 8 or 0.5".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hours_may_be_parts_of_one() {
        assert_eq!((hours("8"), hours("0.25")), (Ok(8.0), Ok(0.25)));
        assert!(["0", "-1", "NaN", "inf", "8h"].iter().all(|text| hours(text).is_err()));
    }
}
