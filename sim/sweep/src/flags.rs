//! The flags of `sweep` and `merge`, which `mettle-sim`, `mettle` and `cargo mettle` share.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};

use crate::{SampleRate, Seeds, Shard, pool};

/// The flags of `sweep`.
#[derive(Clone, Debug, Default)]
#[allow(missing_docs, reason = "the help of each flag describes it")]
pub struct SweepFlags {
    pub seeds: Option<Seeds>,
    pub fresh: bool,
    pub seed_base: Option<String>,
    pub known: Option<PathBuf>,
    pub max_failures: Option<u64>,
    pub keep_going: bool,
    pub hours: Option<f64>,
    pub max_seconds: Option<u64>,
    pub jobs: Option<u16>,
    pub shard: Shard,
    pub checkpoint: Option<PathBuf>,
    pub same: SampleRate,
    pub shrink: bool,
    pub shrink_for: Option<Duration>,
    pub output: OutputFlags,
    /// Whether the command has named no seeds, and so takes them for about a minute.
    pub is_default_length: bool,
}

/// The flags that say where results go.
#[derive(Clone, Debug, Default)]
#[allow(missing_docs, reason = "the help of each flag describes it")]
pub struct OutputFlags {
    pub report_dir: Option<PathBuf>,
    pub junit: Option<PathBuf>,
    pub nightly: Option<PathBuf>,
    pub json: bool,
}

/// The arguments of `merge`.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the help of each flag describes it")]
pub struct MergeFlags {
    pub files: Vec<PathBuf>,
    pub output: OutputFlags,
}

fn flag(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).help(help).action(ArgAction::SetTrue)
}

fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).value_name(value).help(help)
}

fn path(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    option(name, value, help).value_parser(value_parser!(PathBuf))
}

fn hours(text: &str) -> Result<f64, String> {
    let hours = text.parse().ok().filter(|hours| *hours > 0.0 && *hours <= 10_000.0);
    hours.ok_or_else(|| "expected a positive number of hours, such as 8 or 0.5".to_owned())
}

impl SweepFlags {
    fn grammar() -> impl Iterator<Item = Arg> {
        let own = [
            option("seeds", "SEEDS", "Seeds and ranges, such as 0..100 (100 excluded) or 3,9")
                .value_parser(str::parse::<Seeds>)
                .required_unless_present_any(["hours", "max-seconds"]),
            flag("fresh", "Use a new block of seeds, or that of the checkpoint; --seeds gives offsets into it. Shards derive theirs from the date (UTC)"),
            option("seed-base", "TEXT", "With --fresh: derive the seeds from this text, such as a commit hash")
                .requires("fresh"),
            option("hours", "H", "Start no more runs after this many hours, such as 0.5; the sweep passes if no run failed and each scenario had one")
                .value_parser(hours),
            option("max-seconds", "S", "The same limit, in seconds")
                .value_parser(value_parser!(u64))
                .conflicts_with("hours"),
            option("max-failures", "N", "Start no more runs after this many failures")
                .value_parser(value_parser!(u64).range(1..)),
            flag("keep-going", "Continue after any number of failures").conflicts_with("max-failures"),
            path("known", "FILE", "Count the failures that this file lists, instead of failing"),
            option("jobs", "N", "Number of parallel runs [default: one per core]")
                .value_parser(value_parser!(u16).range(1..=1024)),
            option("shard", "I/N", "Run only shard I of N; `merge` combines the shards' checkpoints")
                .value_parser(str::parse::<Shard>),
            path("checkpoint", "FILE", "Append each result to this file; rerun the command to resume from it"),
            option("same", "PERCENT", "Check determinism: repeat this percentage of the passing runs")
                .value_parser(str::parse::<SampleRate>),
            flag("twice", "Repeat every passing run, like --same 100%").conflicts_with("same"),
            flag("shrink", "Shrink an example of each failure"),
            option("shrink-seconds", "S", "Shrink each example for at most this many seconds")
                .value_parser(value_parser!(u64)),
        ];
        own.into_iter().chain(OutputFlags::grammar())
    }

    /// Returns the number of parallel runs.
    pub fn jobs(&self) -> usize {
        self.jobs.map_or_else(pool::cores, usize::from)
    }

    /// Returns the time after which no run starts.
    pub fn time_limit(&self) -> Option<Duration> {
        let hours = self.hours.map(|hours| Duration::from_secs_f64(hours * 3600.0));
        hours.or(self.max_seconds.map(Duration::from_secs))
    }

    /// Rewrites each path, for a command that another process carries out.
    pub fn resolve(&mut self, resolve: fn(&Path) -> PathBuf) {
        let OutputFlags { report_dir, junit, nightly, .. } = &mut self.output;
        let paths = [&mut self.known, &mut self.checkpoint, report_dir, junit, nightly];
        for path in paths.into_iter().flatten() {
            *path = resolve(path);
        }
    }

    /// Reads the values of a command that has these flags.
    pub fn of(values: &ArgMatches) -> SweepFlags {
        let twice = values.get_flag("twice").then_some(SampleRate::ALL);
        SweepFlags {
            seeds: values.get_one("seeds").cloned(),
            is_default_length: false,
            fresh: values.get_flag("fresh"),
            seed_base: values.get_one("seed-base").cloned(),
            known: values.get_one("known").cloned(),
            max_failures: values.get_one("max-failures").copied(),
            keep_going: values.get_flag("keep-going"),
            hours: values.get_one("hours").copied(),
            max_seconds: values.get_one("max-seconds").copied(),
            jobs: values.get_one("jobs").copied(),
            shard: values.get_one("shard").copied().unwrap_or_default(),
            checkpoint: values.get_one("checkpoint").cloned(),
            same: twice.or(values.get_one("same").copied()).unwrap_or_default(),
            shrink: values.get_flag("shrink"),
            shrink_for: values.get_one("shrink-seconds").copied().map(Duration::from_secs),
            output: OutputFlags::of(values),
        }
    }
}

impl OutputFlags {
    fn grammar() -> [Arg; 4] {
        [
            path(
                "report-dir",
                "DIR",
                "Directory of the failure reports and of the page, sweep.html",
            ),
            path(
                "junit",
                "FILE",
                "Write the results as JUnit XML: one suite per scenario, one case per run",
            ),
            path(
                "nightly",
                "DIR",
                "Add the results to the record of nights in DIR, whose index.html shows what is new, and the trend",
            ),
            flag("json", "Print one JSON object on stdout, and all other output on stderr"),
        ]
    }

    fn of(values: &ArgMatches) -> OutputFlags {
        OutputFlags {
            report_dir: values.get_one("report-dir").cloned(),
            junit: values.get_one("junit").cloned(),
            nightly: values.get_one("nightly").cloned(),
            json: values.get_flag("json"),
        }
    }
}

impl MergeFlags {
    fn grammar() -> impl Iterator<Item = Arg> {
        let files = Arg::new("FILE")
            .help("Checkpoint files that the shards of one sweep wrote with --checkpoint")
            .value_parser(value_parser!(PathBuf))
            .action(ArgAction::Append)
            .required(true);
        std::iter::once(files).chain(OutputFlags::grammar())
    }

    /// Reads the values of a command that has these arguments.
    pub fn of(values: &ArgMatches) -> MergeFlags {
        let files = values.get_many("FILE").into_iter().flatten().cloned().collect();
        MergeFlags { files, output: OutputFlags::of(values) }
    }
}

/// Lets a derived parser include these flags.
macro_rules! implement_args {
    ($($flags:ty),*) => {$(
        impl Args for $flags {
            fn augment_args(command: Command) -> Command {
                command.args(Self::grammar())
            }

            fn augment_args_for_update(command: Command) -> Command {
                Self::augment_args(command)
            }
        }

        impl FromArgMatches for $flags {
            fn from_arg_matches(values: &ArgMatches) -> clap::error::Result<Self> {
                Ok(Self::of(values))
            }

            fn update_from_arg_matches(&mut self, values: &ArgMatches) -> clap::error::Result<()> {
                *self = Self::of(values);
                Ok(())
            }
        }
    )*};
}

implement_args!(SweepFlags, MergeFlags);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hours_may_be_fractional() {
        assert_eq!((hours("8"), hours("0.25")), (Ok(8.0), Ok(0.25)));
        assert!(["0", "-1", "NaN", "inf", "8h"].iter().all(|text| hours(text).is_err()));
    }
}
