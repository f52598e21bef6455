//! `cargo ci nightly`: kept plans, real processes, planted bugs, and fresh seeds until the time is up.
//!
//! The parts of fixed length come first and the sweep last, so that the sweep can fill the time that
//! is left: a night keeps to its hours, and at least 70 % of a long one are fresh seeds. All programs
//! are built before the clock starts. A red run takes longer, to shrink its failures.
//!
//! A night is red when a guarantee broke, a cluster did not converge, the harness failed, a planted
//! bug was missed, a kept plan failed, or the sweep shows too little: the judge could not decide a
//! run, or the sweep has gaps (`record::Sweep::gaps`). An error that ends the night early makes it red too.
//!
//! The files of a night are written as it goes, and say `unfinished` until its end.

mod canaries;
mod clock;
mod files;
mod groups;
mod junit;
mod page;
mod plans;
mod record;
mod screen;
mod steps;
mod sweep;

use std::path::Path;

use clap::Args;
use clock::Clock;
use record::Night;

/// Where a night leaves what it found, from the workspace root.
const FOLDER: &str = "target/nightly";

/// A nightly run of at least this many hours runs the slow tier first, outside its time limit, on shard 1 only.
const SLOW_TIER_HOURS: f64 = 2.0;

/// The words of `cargo ci nightly`.
#[derive(Args)]
pub(crate) struct NightlyArgs {
    /// How long the night lasts after both programs are built, such as 8 or 0.2
    #[arg(long, value_name = "H", value_parser = hours)]
    hours: f64,
    /// What the seeds come from, such as a commit [default: the date in UTC]
    #[arg(long, value_name = "TEXT")]
    seed_base: Option<String>,
    /// Take share I of N of the seeds [default: JOB_COMPLETION_INDEX and JOB_COMPLETIONS, if set]
    #[arg(long, value_name = "I/N", value_parser = shard)]
    shard: Option<String>,
}

fn hours(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|hours| (0.01..=1000.0).contains(hours));
    number.ok_or_else(|| "write a number of hours from 0.01 to 1000".to_owned())
}

fn shard(text: &str) -> Result<String, String> {
    let numbers =
        text.split_once('/').and_then(|(it, of)| Some((it.parse().ok()?, of.parse().ok()?)));
    let is_valid = numbers.is_some_and(|(number, of): (u32, u32)| (1..=of).contains(&number));
    is_valid
        .then(|| text.to_owned())
        .ok_or_else(|| format!("{text} is no shard; write one such as 1/4"))
}

/// The shard of a pod in a Kubernetes Indexed Job, which counts from 0.
fn shard_of_job() -> Option<Result<String, String>> {
    let (index, of) =
        (std::env::var("JOB_COMPLETION_INDEX").ok()?, std::env::var("JOB_COMPLETIONS").ok()?);
    Some(shard(&format!("{}/{of}", index.parse::<u32>().map_or(0, |index| u64::from(index) + 1))))
}

/// Makes a night; answers whether it is green.
pub(crate) fn run(root: &Path, args: &NightlyArgs) -> bool {
    let made = make(root, args);
    match made {
        Ok(night) => night.is_green(),
        Err(error) => {
            screen::warn(&format!("nightly: {error}"));
            false
        }
    }
}

fn make(root: &Path, args: &NightlyArgs) -> Result<Night, String> {
    let shard = args.shard.clone().map(Ok).or_else(shard_of_job).transpose()?;
    let date = clock::date();
    let base = args.seed_base.clone().unwrap_or_else(|| date.clone());
    let folder = root.join(FOLDER);
    let reports = folder.join("reports");
    if reports.exists() {
        std::fs::remove_dir_all(&reports)
            .map_err(|cause| format!("{} cannot be emptied: {cause}", reports.display()))?;
    }
    std::fs::create_dir_all(&reports)
        .map_err(|cause| format!("{} cannot be made: {cause}", reports.display()))?;
    let mut night = Night {
        is_unfinished: true,
        date,
        commit: steps::commit(root),
        seed_base: base,
        shard,
        hours: args.hours,
        ..Night::default()
    };
    // The files of the night before must not pass for those of this night.
    files::write(&folder, &mut night)?;
    let is_first = night.shard.as_ref().is_none_or(|shard| shard.starts_with("1/"));
    night.error = parts(root, is_first && args.hours >= SLOW_TIER_HOURS, &mut night).err();
    night.is_unfinished = false;
    let written = files::write(&folder, &mut night);
    screen::summary(&night);
    written.map(|()| night)
}

/// Builds the programs and makes the parts of a night, one after the other.
fn parts(root: &Path, runs_slow_tier: bool, night: &mut Night) -> Result<(), String> {
    let (sweeper, with_processes) = steps::build(root, night.hours)?;
    if runs_slow_tier {
        night.slow_tier = steps::slow_tier(root);
    }
    let clock = Clock::start(night.hours);
    screen::say(&night.title());
    night.plans = plans::run(root);
    night.processes = steps::processes(root, with_processes);
    night.canaries = canaries::run(root, &night.seed_base, &clock);
    night.seconds = clock.seconds();
    files::write(&root.join(FOLDER), night)?;
    let swept = sweep::sweep(root, &sweeper, clock.left() / 3600.0, night);
    night.seconds = clock.seconds();
    swept
}
