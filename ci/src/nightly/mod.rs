//! `cargo ci nightly`: runs saved plans, real processes and planted bugs, then fresh seeds until the time limit.
//!
//! The fixed parts run first, and get at most half of the time; a short run samples them. A long run also tests the fixed
//! sample of mutants, which does not affect the verdict. All binaries are built before the clock starts. If there are
//! failures, shrinking them takes the run past the time limit.
//!
//! The verdict is red if a check failed, a cluster did not converge, the harness failed, a planted bug was missed, a
//! saved plan failed, or an error ended the run early. It is also red if the sweep is inconclusive: a simulation's
//! verdict is unknown, or coverage has gaps (`NightlyRun::gaps`).
//!
//! The output files are also written during the run, and say `unfinished` until it ends.

mod canaries;
mod etcd_canaries;
mod files;
mod junit;
pub(crate) mod merge;
mod page;
mod plans;
mod record;
mod sample;
mod steps;
mod sweep;
mod terminal;

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::mutants::{self, MutantsArgs};
use clap::Args;
use mettle_sweep::nightly::Night;
use mettle_sweep::{Limits, Shard, now_ms};
use record::NightlyRun;
use sample::Sampler;

/// The output directory, relative to the workspace root.
const OUTPUT_DIR: &str = "target/nightly";

/// A run of at least this many hours starts with `cargo ci all`, outside its time limit and on shard 1 only.
const SLOW_TIER_HOURS: f64 = 2.0;

/// No mutant is started after this fraction of the time limit.
const MUTANTS_UNTIL: f64 = 0.45;

/// The sweep gets at least this fraction of the time limit, even if the fixed parts overrun.
const SWEEP_SHARE: f64 = 0.5;

/// The arguments of `cargo ci nightly`.
#[derive(Args)]
pub(crate) struct NightlyArgs {
    /// Time limit in hours, not counting builds, such as 8 or 0.2
    #[arg(long, value_name = "H", value_parser = hours)]
    hours: f64,
    /// Any text to derive the seeds from, such as a commit hash [default: new at each start; for a shard, the date in UTC]
    #[arg(long, value_name = "TEXT")]
    seed_base: Option<String>,
    /// Run shard I of N [default: from JOB_COMPLETION_INDEX and JOB_COMPLETIONS, if set]
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// Count the failures that this file lists, instead of turning red
    #[arg(long, value_name = "FILE")]
    known: Option<PathBuf>,
    /// Test this executable, such as etcd. The canaries are then the known bugs of its release
    #[arg(long, value_name = "PATH")]
    server: Option<PathBuf>,
}

fn hours(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|hours| (0.01..=1000.0).contains(hours));
    number.ok_or_else(|| "expected a number of hours from 0.01 to 1000".to_owned())
}

/// Returns this pod's shard in a Kubernetes Indexed Job. Completion indexes start at 0 and shards at 1.
fn shard_of_job() -> Option<Result<Shard, String>> {
    let (index, of) =
        (std::env::var("JOB_COMPLETION_INDEX").ok()?, std::env::var("JOB_COMPLETIONS").ok()?);
    Some(format!("{}/{of}", index.parse::<u32>().map_or(0, |index| u64::from(index) + 1)).parse())
}

/// Performs a nightly run. Returns whether its verdict is green.
pub(crate) fn run(root: &Path, args: &NightlyArgs) -> bool {
    let made = make(root, args);
    match made {
        Ok(nightly) => nightly.is_green(),
        Err(error) => {
            terminal::say(&format!("nightly: {error}"));
            false
        }
    }
}

fn make(root: &Path, args: &NightlyArgs) -> Result<NightlyRun, String> {
    let shard = args.shard.map(Ok).or_else(shard_of_job).transpose()?;
    args.known.iter().try_for_each(|it| sweep::check_known(root, it))?;
    let night = Night::begun_at(vec![now_ms()]);
    let base = args.seed_base.clone().unwrap_or_else(|| {
        // Shards have only the date in common.
        let is_shared = shard.is_some_and(|shard| shard.of > 1);
        if is_shared { night.date.clone() } else { format!("{}-{}", night.date, now_ms()) }
    });
    let server = args.server.as_ref().map(|path| {
        path.canonicalize().map_err(|cause| format!("--server {}: {cause}", path.display()))
    });
    let server = server.transpose()?.map(|path| path.display().to_string());
    let directory = root.join(OUTPUT_DIR);
    let reports = directory.join("reports");
    if reports.exists() {
        std::fs::remove_dir_all(&reports)
            .map_err(|cause| format!("cannot remove {}: {cause}", reports.display()))?;
    }
    std::fs::create_dir_all(&reports)
        .map_err(|cause| format!("cannot create {}: {cause}", reports.display()))?;
    let mut nightly = NightlyRun {
        is_unfinished: true,
        night,
        server,
        seed_base: base,
        shard: shard.map(|it| it.to_string()),
        hours: args.hours,
        known_file: args.known.as_ref().map(|it| it.display().to_string()),
        ..NightlyRun::default()
    };
    // Overwrite the previous run's files now, so that they cannot be mistaken for this run's results.
    files::write(&directory, &mut nightly)?;
    let is_first = nightly.shard_of().number == 1;
    let result = match nightly.server.clone() {
        Some(server) => executable_parts(root, &server, &mut nightly),
        None => parts(root, is_first && args.hours >= SLOW_TIER_HOURS, &mut nightly),
    };
    nightly.error = result.err();
    nightly.is_unfinished = false;
    let written = files::write(&directory, &mut nightly);
    terminal::summary(&nightly, Path::new(OUTPUT_DIR));
    written.map(|()| nightly)
}

/// Builds the binaries and runs the parts in order.
fn parts(root: &Path, runs_slow_tier: bool, nightly: &mut NightlyRun) -> Result<(), String> {
    let sweeper = steps::build_simulator(root, nightly.hours)?;
    let with_processes = steps::build_tests(root);
    let number = nightly.shard_of().number;
    let sample = MutantsArgs::fixed(nightly.shard_of());
    let is_long = nightly.hours >= SLOW_TIER_HOURS;
    let built = is_long.then(|| mutants::build(root, &sample)).transpose()?;
    if runs_slow_tier {
        nightly.slow_tier = steps::slow_tier(root);
    }
    let limits = Limits::start(Duration::from_secs_f64(nightly.hours * 3600.0));
    terminal::say(&nightly.title());
    let mut sampler = Sampler::new(format!("{} {number}", nightly.seed_base), &limits);
    nightly.plans = plans::run(root, nightly.shard_of(), &mut sampler);
    nightly.processes = steps::processes(root, with_processes, (!is_long).then_some(&mut sampler));
    nightly.canaries = canaries::run(root, &mut sampler);
    nightly.sampled = sampler.notes;
    let goes_on = || !limits.is_past(MUTANTS_UNTIL);
    nightly.mutants = built.map(|it| mutants::measure(root, &it, &sample, &goes_on)).transpose()?;
    sweep_rest(root, &sweeper, &limits, nightly)
}

/// Runs the parts that apply to another server: the saved plans and planted bugs are those of `mettled`.
fn executable_parts(root: &Path, server: &str, nightly: &mut NightlyRun) -> Result<(), String> {
    let sweeper = steps::build_simulator(root, nightly.hours)?;
    let limits = Limits::start(Duration::from_secs_f64(nightly.hours * 3600.0));
    terminal::say(&nightly.title());
    let seed = format!("{} {}", nightly.seed_base, nightly.shard_of().number);
    let mut sampler = Sampler::new(seed, &limits);
    nightly.canaries = etcd_canaries::run(root, server, &mut sampler)?;
    nightly.sampled = sampler.notes;
    "real processes".clone_into(&mut nightly.processes.name);
    "they test only the built-in server".clone_into(&mut nightly.processes.note);
    sweep_rest(root, &sweeper, &limits, nightly)
}

/// Sweeps for the rest of the time.
fn sweep_rest(
    root: &Path,
    sweeper: &steps::Sweeper,
    limits: &Limits,
    nightly: &mut NightlyRun,
) -> Result<(), String> {
    nightly.seconds = limits.elapsed().as_secs_f64();
    files::write(&root.join(OUTPUT_DIR), nightly)?;
    let hours = (limits.left().as_secs_f64() / 3600.0).max(nightly.hours * SWEEP_SHARE);
    let swept = sweep::sweep(root, sweeper, hours, nightly);
    nightly.seconds = limits.elapsed().as_secs_f64();
    swept
}
