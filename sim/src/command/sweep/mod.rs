//! `sweep`: runs many seeds of many scenarios in parallel, and writes one report per group of similar failures.
//!
//! With `--checkpoint FILE`, each result is appended to the file, and the same command resumes from it. With
//! `--shard I/N`, only one shard of the runs is executed, and `merge` combines the shards' checkpoint files.

mod buckets;
mod checkpoint;
mod coverage;
mod fresh;
mod input;
mod junit;
mod limits;
mod merge;
mod output;
mod run_result;
mod shrink_queue;
mod tally;

use std::collections::{BTreeMap, BTreeSet};

use indicatif::{ProgressBar, ProgressStyle};
use mettle_harness::executable::selected;
use mettle_reports::verdict::Status;

use super::report_dir::{absolute, disambiguate, report_below};
use super::{determinism, repro};
use crate::args::{Seeds, SweepArgs};
use crate::console::{self, Console};
use crate::error::HarnessError;
use crate::parent::{self, RunEnd, RunJob};
use crate::shard::Shard;
use checkpoint::{CheckpointWriter, Header};
pub(super) use checkpoint::{hash, hash_of, hash_of_build};
use input::SweepInput;
use limits::{Bounds, Stopped};
pub(crate) use merge::merge;
use run_result::Ended;
use shrink_queue::{Done, ShrinkQueue, Work};
use tally::Tally;
pub(super) use tally::count;

/// Runs all seeds of all scenarios, or one shard of these runs.
pub(crate) fn sweep(args: &SweepArgs) -> Result<u8, HarnessError> {
    let console = Console::new(args.json);
    let inputs = input::inputs(&args.scenarios)?;
    let seeds = fresh::seeds(args)?;
    let all = seeds.count().saturating_mul(inputs.len() as u64);
    let mut tally =
        Tally::new(args.shard.share(all), seeds.span().start).with_junit(args.junit.as_ref());
    tally.listed = seeds.has_gaps().then(|| seeds.to_string());
    // Overwrite the JUnit file now, so that a killed sweep does not leave an earlier passing result behind.
    tally.write_junit(args.junit.as_ref())?;
    let page = output::page_path(args.report_dir.as_deref(), args.shard);
    // Likewise for the page, if there is one.
    let _ = std::fs::remove_file(&page);
    let mut done = BTreeSet::new();
    let mut keeper = None;
    if let Some(file) = &args.keep {
        let head = Header::new(files(&inputs)?, &seeds, args)?;
        let (opened, ended) = CheckpointWriter::open(file, &head)?;
        for ended in ended {
            tally.add(&ended);
            done.insert((ended.scenario, ended.seed));
        }
        if !done.is_empty() {
            let (file, done) = (file.display(), count(done.len() as u64, "run"));
            console.text(&format!("resuming from {file}: {done} already done"));
        }
        keeper = Some(opened);
    }
    let jobs = args.jobs.map_or_else(parent::cores, usize::from);
    let time = args.hours.map_or_else(String::new, |hours| format!(" or {hours} h"));
    console.text(&format!(
        "sim=on {}, seeds {seeds}, {}{time}, {jobs} at a time",
        count(inputs.len() as u64, "scenario"),
        count(tally.left(), "run"),
    ));
    let runs = pairs(inputs.len(), seeds, args.shard)
        .filter(|(story, seed)| !done.contains(&(inputs[*story].name.clone(), *seed)));
    let written = run_all(args, &inputs, runs, &mut tally, keeper.as_mut(), console);
    let mut summary = tally.summary();
    if args.shrink && written.is_ok() && !tally.was_interrupted() {
        shrink_queue::shrink_rest(&mut summary.buckets, jobs, console)?;
    }
    let hint =
        tally.hint(args.keep.is_some()).filter(|_| written.is_ok()).map(|it| format!("  {it}"));
    let server = selected().map(|it| format!("  server: executable ({})", repro::flags(it)));
    let notices: Vec<String> = server.into_iter().chain(hint).collect();
    let object = output::show(&tally, summary, &notices, &page, console);
    tally.write_junit(args.junit.as_ref())?;
    written?;
    console.object(&object)?;
    Ok(tally.exit_code())
}

/// Executes runs until all are done, a limit is reached, or writing the checkpoint file fails.
fn run_all(
    args: &SweepArgs,
    inputs: &[SweepInput],
    runs: impl Iterator<Item = (usize, u64)> + Send,
    tally: &mut Tally,
    mut keeper: Option<&mut CheckpointWriter>,
    console: Console,
) -> Result<(), HarnessError> {
    let jobs = args.jobs.map_or_else(parent::cores, usize::from);
    let bounds = Bounds::new(args, tally.failed())?;
    let bar = bar(tally.left());
    let mut written = Ok(());
    let mut stopped = None;
    let waiting = ShrinkQueue::new(jobs);
    parent::each(
        waiting.between(runs),
        jobs,
        |work| {
            waiting.wait_for_shrink();
            match (bounds.reached(), work) {
                (Some(stopped), _) => Err(stopped),
                (None, Work::Run(story, seed)) => {
                    Ok(Done::Run(Box::new(one(&inputs[story], seed, args))))
                }
                (None, Work::Shrink(example)) => Ok(waiting.shrink(example)),
            }
        },
        |_, done: Result<Done, Stopped>| {
            let mut ended = match done {
                Ok(Done::Run(ended)) => ended,
                Ok(Done::Shrunk(kind, small)) => {
                    bar.suspend(|| console.text(&small.line(&kind)));
                    tally.shrunk(kind, small);
                    waiting.over();
                    return true;
                }
                Err(why) => {
                    if stopped.replace(why).is_none() {
                        bar.suspend(|| {
                            console::warn("stopping: waiting for the runs in progress to finish");
                        });
                    }
                    return false;
                }
            };
            let is_first = record_run(tally, &mut ended);
            bounds.failed(tally.failed());
            if let Some(line) = ended.failure_line().filter(|_| is_first) {
                bar.suspend(|| console.text(&line));
                if args.shrink {
                    waiting.add(&ended);
                }
            }
            if let Some(Err(error)) = keeper.as_mut().map(|keeper| keeper.keep(&ended)) {
                written = Err(error);
            }
            bar.set_message(tally.brief());
            bar.inc(1);
            written.is_ok()
        },
    );
    bar.finish_and_clear();
    written?;
    if let Some(stopped) = stopped {
        tally.stop(stopped);
        keeper.map_or(Ok(()), |keeper| keeper.stop(stopped))?;
    }
    Ok(())
}

/// Adds a run to the tally and deletes any report that this makes redundant. Returns whether the run became its
/// bucket's example.
fn record_run(tally: &mut Tally, ended: &mut Ended) -> bool {
    let place = tally.add(ended);
    if let Some(folder) = place.spare {
        // The output, the shrink queue and the checkpoint file must not refer to the deleted report.
        ended.report.take_if(|own| *own == folder);
        // Best effort: this only frees disk space.
        let _ = std::fs::remove_dir_all(folder);
    }
    place.is_first
}

/// Returns the hash of each scenario's file, by scenario name.
fn files(inputs: &[SweepInput]) -> Result<BTreeMap<String, String>, HarnessError> {
    let hashed = |story: &SweepInput| Ok((story.name.clone(), checkpoint::hash_of(&story.path)?));
    inputs.iter().map(hashed).collect()
}

/// Returns the shard's (scenario index, seed) pairs, ordered by seed so that an early stop still covers all scenarios.
fn pairs(inputs: usize, seeds: Seeds, shard: Shard) -> impl Iterator<Item = (usize, u64)> + Send {
    let all = seeds.all().flat_map(move |seed| (0..inputs).map(move |story| (story, seed)));
    let own = (0..).zip(all).filter(move |(place, _)| shard.has(*place));
    own.map(|(_, run)| run)
}

/// Executes one run. A failing run is repeated to write its report. A passing run that `--same` samples is repeated in
/// a different environment.
fn one(story: &SweepInput, seed: u64, args: &SweepArgs) -> Ended {
    let (plan, again) = story.plan(seed, &args.plant);
    let report = disambiguate(report_below(args.report_dir.as_deref(), &plan));
    let mut job = RunJob::new(plan);
    let first = parent::run(&job);
    let passed = first.verdict.as_ref().is_ok_and(|verdict| verdict.verdict == Status::Pass);
    let ends = match (passed, args.same.has(&job.plan)) {
        (true, false) => vec![first],
        (true, true) => repeated(&job.plan, first),
        (false, _) => {
            job.report = absolute(&report).ok();
            job.commands = Some(repro::commands(&report, &again));
            let second = parent::run(&job);
            vec![first, second]
        }
    };
    Ended::of(again, &job.plan, &report, ends)
}

/// Repeats a run in a different environment and returns both outcomes. If they differ, runs the plan twice more with
/// reports to find the first differing event.
fn repeated(plan: &mettle_scenarios::Plan, first: RunEnd) -> Vec<RunEnd> {
    let mut second = parent::run(&determinism::odd(RunJob::new(plan.clone())));
    if let (Ok(one), Ok(other)) = (&first.verdict, &second.verdict)
        && one != other
    {
        let told =
            determinism::run(plan).map_or_else(|error| error.to_string(), |twice| twice.describe());
        second.verdict = Err(HarnessError::NotTheSame { told });
    }
    vec![first, second]
}

fn bar(runs: u64) -> ProgressBar {
    if !console::stderr_is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{bar:30} {pos}/{len} {msg} ({eta} left)")
        .expect("the template is valid");
    ProgressBar::new(runs).with_style(style)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_spread_over_scenarios() {
        let pairs = |shard| pairs(2, (3..5).into(), shard).collect::<Vec<_>>();
        assert_eq!(pairs(Shard::WHOLE), [(0, 3), (1, 3), (0, 4), (1, 4)]);
        assert_eq!(pairs(Shard { number: 2, of: 3 }), [(1, 3)]);
    }
}
