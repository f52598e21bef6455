//! The words of `real`.

use std::path::PathBuf;

use clap::Args;

use super::seed;

/// `real`
#[derive(Args, Debug)]
pub(crate) struct RealArgs {
    /// A scenario file, its name such as faults/kill-leader, or the plan.json of a report
    pub(crate) scenario: String,
    /// The server: a mettled or an etcd [default: the installed mettled; under Cargo, built from this source]
    #[arg(long, value_name = "PATH")]
    pub(crate) server: Option<PathBuf>,
    /// How many members [default: as the scenario says]
    #[arg(long, value_name = "N", value_parser = members)]
    pub(crate) members: Option<u32>,
    /// The seed of the first run; the next ones follow it. Drawn and printed when absent
    #[arg(long, value_name = "N", value_parser = seed, allow_negative_numbers = true)]
    pub(crate) seed: Option<u64>,
    /// How many runs
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub(crate) runs: u64,
    /// Runs at a time: they share this machine, and slow each other down
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) jobs: u16,
    /// One JSON object a run on standard output, everything else on standard error
    #[arg(long)]
    pub(crate) json: bool,
    /// Where to write the reports [default: target/reports/real-SCENARIO-SEED]
    #[arg(long, value_name = "DIR")]
    pub(crate) report_dir: Option<PathBuf>,
}

/// Reads how many members there are.
fn members(text: &str) -> Result<u32, String> {
    match text {
        "1" | "3" | "5" => Ok(text.parse().expect("these are numbers")),
        _ => Err("write 1, 3 or 5".to_owned()),
    }
}
