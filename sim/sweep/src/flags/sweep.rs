//! The flags of `sweep` and `merge`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::Jobs;
use crate::{SampleRate, Seeds, Shard};

/// How long an example is shrunk by default.
const SHRINK_TIME: Duration = Duration::from_mins(1);

/// The flags of `sweep`.
#[derive(Args, Clone, Debug, Default)]
pub struct SweepFlags {
    /// Seeds and ranges, such as 0..100 (100 excluded) or 3,9 [default: from 0 for a minute, at least ten]
    #[arg(long, value_name = "SEEDS")]
    pub seeds: Option<Seeds>,
    /// Use a new block of seeds, or that of the checkpoint; --seeds gives offsets into it. Shards derive theirs from the date (UTC)
    #[arg(long)]
    pub fresh: bool,
    /// With --fresh: derive the seeds from this text, such as a commit hash
    #[arg(long, value_name = "TEXT", requires = "fresh")]
    pub seed_base: Option<String>,
    /// Start no more runs after this many hours, such as 0.5; the sweep passes if no run failed and each scenario had one
    #[arg(long, value_name = "H", value_parser = hours)]
    pub hours: Option<f64>,
    /// The same limit, in seconds
    #[arg(long, value_name = "S", conflicts_with = "hours")]
    pub max_seconds: Option<u64>,
    /// Start no more runs after this many failures [default: 1, or no limit with --nightly]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub max_failures: Option<u64>,
    /// Continue after any number of failures, and group them
    #[arg(long, conflicts_with = "max_failures")]
    pub keep_going: bool,
    /// Count the failures that this file lists, instead of failing; `etcd` is the list of etcd's bugs
    #[arg(long, value_name = "FILE")]
    pub known: Option<PathBuf>,
    /// Cut the power at up to N disk operations of each seed, and at N more within the recoveries; `all` for each one
    #[arg(long, value_name = "N", value_parser = crash_points)]
    pub crash_points: Option<usize>,
    #[command(flatten)]
    pub jobs: Jobs,
    /// Run only shard I of N; `merge` combines the shards' checkpoints
    #[arg(long, value_name = "I/N", default_value = "1/1", hide_default_value = true)]
    pub shard: Shard,
    /// Append each result to this file; rerun the command to resume from it
    #[arg(long, value_name = "FILE")]
    pub checkpoint: Option<PathBuf>,
    /// Check determinism: repeat this percentage of the passing runs
    #[arg(long, value_name = "PERCENT")]
    pub same: Option<SampleRate>,
    /// Repeat every passing run, like --same 100%
    #[arg(long, conflicts_with = "same")]
    pub twice: bool,
    /// Shrink an example of each failure, as is the default
    #[arg(long)]
    pub shrink: bool,
    /// Shrink each example for at most this many seconds; 0 for not at all [default: 60]
    #[arg(long = "shrink-seconds", value_name = "S", value_parser = |text: &str| text.parse().map(Duration::from_secs))]
    pub shrink_for: Option<Duration>,
    /// Also measure the coverage of each library whose file name begins with NAME, such as librocksdb; can be repeated
    #[arg(long, value_name = "NAME", value_parser = file_name)]
    pub cover: Vec<String>,
    /// Do not measure which code the runs reach; this also turns feedback off
    #[arg(long, conflicts_with_all = ["cover", "lcov"])]
    pub no_coverage: bool,
    /// Run only the seeds, and continue none of their runs with other faults
    #[arg(long)]
    pub no_feedback: bool,
    #[command(flatten)]
    pub output: OutputFlags,
}

/// The flags that say where results go.
#[derive(Args, Clone, Debug, Default)]
pub struct OutputFlags {
    /// Directory of the failure reports and of the page, sweep.html [default: target/simulations/NAME]
    #[arg(long, value_name = "DIR")]
    pub report_dir: Option<PathBuf>,
    /// Write the results as JUnit XML: one suite per scenario, one case per run
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Write the source lines that the runs reached as an LCOV tracefile; the program needs debug information
    #[arg(long, value_name = "FILE")]
    pub lcov: Option<PathBuf>,
    /// Add the results to the record of nights in DIR, whose index.html shows what is new, and the trend
    #[arg(long, value_name = "DIR")]
    pub nightly: Option<PathBuf>,
    /// Print one JSON object on stdout, and all other output on stderr
    #[arg(long)]
    pub json: bool,
}

/// The arguments of `merge`.
#[derive(Args, Clone, Debug)]
pub struct MergeFlags {
    /// Checkpoint files that the shards of one sweep wrote with --checkpoint
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    #[command(flatten)]
    pub output: OutputFlags,
}

fn hours(text: &str) -> Result<f64, String> {
    let hours = text.parse().ok().filter(|hours| *hours > 0.0 && *hours <= 10_000.0);
    hours.ok_or_else(|| "expected a positive number of hours, such as 8 or 0.5".to_owned())
}

fn file_name(text: &str) -> Result<String, &'static str> {
    let name = Path::new(text).file_name().and_then(|name| name.to_str());
    name.map(str::to_owned).ok_or("expected the beginning of a file name, such as librocksdb")
}

fn crash_points(text: &str) -> Result<usize, &'static str> {
    let number = if text == "all" { Some(usize::MAX) } else { text.parse().ok() };
    number.ok_or("expected a number, or `all`")
}

impl SweepFlags {
    /// Returns the time after which no run starts.
    pub fn time_limit(&self) -> Option<Duration> {
        let hours = self.hours.map(|hours| Duration::from_secs_f64(hours * 3600.0));
        hours.or(self.max_seconds.map(Duration::from_secs))
    }

    /// Returns whether the command names neither seeds nor a time, and so runs for about a minute.
    pub fn is_default_length(&self) -> bool {
        self.seeds.is_none() && self.time_limit().is_none()
    }

    /// Returns the number of failures after which no run starts.
    pub fn failure_limit(&self) -> Option<u64> {
        // A nightly sweep keeps going, because a failure that recurs every night would otherwise hide all new ones.
        self.max_failures.or((!self.keep_going && self.output.nightly.is_none()).then_some(1))
    }

    /// Returns the share of the passing runs that are repeated.
    pub fn repeated(&self) -> SampleRate {
        if self.twice { SampleRate::ALL } else { self.same.unwrap_or_default() }
    }

    /// Returns how long each example is shrunk.
    pub fn shrink_time(&self) -> Duration {
        self.shrink_for.unwrap_or(SHRINK_TIME)
    }

    /// Returns `--crash-points` as it was typed, for a command that repeats a seed.
    pub fn crash_points_option(&self) -> Option<String> {
        let value = |most| if most == usize::MAX { "all".to_owned() } else { format!("{most}") };
        self.crash_points
            .filter(|most| *most > 0)
            .map(|most| format!("--crash-points {}", value(most)))
    }

    /// Rewrites each path, for a command that another process carries out.
    pub fn resolve(&mut self, resolve: fn(&Path) -> PathBuf) {
        let OutputFlags { report_dir, junit, lcov, nightly, .. } = &mut self.output;
        let paths = [&mut self.known, &mut self.checkpoint, report_dir, junit, lcov, nightly];
        for path in paths.into_iter().flatten() {
            *path = resolve(path);
        }
    }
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
