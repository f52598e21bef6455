//! Command-line arguments of `sweep`.

use std::path::PathBuf;

use clap::Args;
use mettle_cluster::target::executable::Programs;
use mettle_scenarios::planted::Plant;
use mettle_sweep::flags::{FaultList, SweepFlags};

/// Arguments of `sweep`
#[derive(Args, Debug)]
pub(crate) struct SweepArgs {
    /// Scenario files, scenario names, plans (.json), or directories of either [default: the built-in portfolio]
    #[arg(value_name = "SCENARIO_OR_DIR")]
    pub(crate) scenarios: Vec<String>,
    /// Divide the CPU time among the scenarios as this file says; each seed then runs one of them
    #[arg(long, value_name = "FILE", conflicts_with = "scenarios")]
    pub(crate) portfolio: Option<PathBuf>,
    /// Enable a planted bug in every run, on one member or on all; can be repeated
    #[arg(long, value_name = "BUG[@MEMBER]")]
    pub(crate) plant: Vec<Plant>,
    #[command(flatten)]
    pub(crate) flags: SweepFlags,
    #[command(flatten)]
    pub(crate) faults: FaultList,
    #[command(flatten)]
    pub(crate) executables: Programs,
}
