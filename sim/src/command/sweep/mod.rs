//! `sweep`: runs many seeds of many scenarios in parallel, and writes one report per group of similar failures.
//!
//! With `--checkpoint FILE`, each result is appended to the file, and the same command resumes from it. With
//! `--shard I/N`, only one shard of the runs is executed, and `merge` combines the shards' checkpoint files.

mod buckets;
mod checkpoint;
mod coverage;
mod fresh;
mod input;
mod merge;
mod output;
mod run_result;
mod shrink_queue;
mod stopped;
mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use mettle_reports::verdict::Status;
use mettle_sweep::{Limits, Order, RunRecord, Shard, Sweep, pool};

use super::load::warn_of_retired;
use super::report_dir::{absolute, disambiguate, report_folder};
use super::{determinism, repro};
use crate::args::{Seeds, SweepArgs};
use crate::console::{self, Console};
use crate::error::HarnessError;
use crate::parent::{self, Program, RunEnd, RunJob};
use checkpoint::{CheckpointWriter, Header};
pub(super) use checkpoint::{hash, hash_of, hash_of_build};
use input::SweepInput;
pub(crate) use merge::merge;
use shrink_queue::{Done, Example, ShrinkQueue, Work};
use stopped::Stopped;
use tally::Tally;
pub(super) use tally::count;

/// Runs all seeds of all scenarios, or one shard of these runs.
pub(crate) fn sweep(args: &SweepArgs, program: Program) -> Result<u8, HarnessError> {
    let console = Console::new(args.json);
    warn_of_retired(args.plant.iter().map(|plant| plant.bug));
    let inputs = input::inputs(&args.scenarios, program)?;
    let seeds = fresh::seeds(args)?;
    let all = seeds.count().saturating_mul(inputs.len() as u64);
    let mut tally =
        Tally::new(args.shard.share(all), seeds.span().start).with_junit(args.junit.as_ref());
    tally.listed = seeds.has_gaps().then(|| seeds.to_string());
    let first_runs = pairs(inputs.len(), seeds.clone(), args.shard).take(inputs.len());
    tally.unrun = first_runs.map(|(input, _)| inputs[input].name.clone()).collect();
    // Overwrite the JUnit file now, so that a killed sweep does not leave an earlier passing result behind.
    tally.write_junit(args.junit.as_ref())?;
    let page = output::page_path(args.report_dir.as_deref(), args.shard);
    // Likewise for the page, if there is one.
    let _ = std::fs::remove_file(&page);
    let mut done = BTreeSet::new();
    let mut checkpoint = None;
    if let Some(file) = &args.keep {
        let head = Header::new(files(&inputs)?, &seeds, args, program)?;
        let (opened, kept) = CheckpointWriter::open(file, &head)?;
        kept.add_to(&mut tally);
        done.extend(kept.ended.into_iter().map(|it| (it.scenario, it.seed)));
        if !done.is_empty() {
            let (file, done) = (file.display(), count(done.len() as u64, "run"));
            console.text(&format!("resuming from {file}: {done} already done"));
        }
        checkpoint = Some(opened);
    }
    let jobs = args.jobs.map_or_else(pool::cores, usize::from);
    let time = args.hours.map_or_else(String::new, |hours| format!(" or {hours} h"));
    console.text(&format!(
        "sim=on {}, seeds {seeds}, {}{time}, {jobs} at a time",
        count(inputs.len() as u64, "scenario"),
        count(tally.left(), "run"),
    ));
    let runs = pairs(inputs.len(), seeds, args.shard)
        .filter(|(input, seed)| !done.contains(&(inputs[*input].name.clone(), *seed)));
    let written = run_all(args, &inputs, runs, &mut tally, checkpoint.as_mut(), program);
    let mut summary = tally.summary();
    if args.shrink && written.is_ok() && !tally.was_interrupted() {
        shrink_queue::shrink_rest(
            &mut summary.buckets,
            checkpoint.as_mut(),
            jobs,
            program,
            console,
        )?;
    }
    let hint =
        tally.hint(args.keep.is_some()).filter(|_| written.is_ok()).map(|it| format!("  {it}"));
    let server =
        program.executables.map(|it| format!("  server: executable ({})", repro::flags(it)));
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
    mut checkpoint: Option<&mut CheckpointWriter>,
    program: Program,
) -> Result<(), HarnessError> {
    let console = Console::new(args.json);
    let jobs = args.jobs.map_or_else(pool::cores, usize::from);
    let limits = Limits::start(args.hours.map(|hours| Duration::from_secs_f64(hours * 3600.0)))
        .with_interrupt(parent::interrupt()?)
        .with_max_failures(args.max_failures);
    limits.add_failures(tally.failed());
    let (bar, queue) = (bar(tally.left()), ShrinkQueue::new(jobs, program));
    let on_limit =
        &|| bar.suspend(|| console::warn("stopping: waiting for the runs in progress to finish"));
    let work = |work| match work {
        Work::Run(input, seed) => Done::Run(Box::new(one(&inputs[input], seed, args, program))),
        Work::Shrink(example) => queue.shrink(example),
    };
    let record = |done| match done {
        Done::Shrunk(Example { kind, report, .. }, small) => {
            bar.suspend(|| console.text(&small.line(&kind)));
            let written = checkpoint.as_mut().map_or(Ok(()), |it| it.keep_shrink(&report, &small));
            tally.shrunk(kind, small);
            queue.over();
            written.map(|()| false)
        }
        Done::Run(mut run) => {
            let is_first = record_run(tally, &mut run);
            if let Some(line) = run.failure_line().filter(|_| is_first) {
                bar.suspend(|| console.text(&line));
                if args.shrink {
                    queue.add(&run);
                }
            }
            bar.set_message(tally.brief());
            bar.inc(1);
            let written = checkpoint.as_mut().map_or(Ok(()), |it| it.keep(&run));
            written.map(|()| run.finding().is_some())
        }
    };
    let sweep = Sweep { jobs, order: Order::Completion { on_limit }, limits: &limits };
    let limit = sweep.run(queue.between(runs), work, record);
    bar.finish_and_clear();
    let Some(stopped) = limit?.map(|limit| Stopped::by(limit, args.hours)) else { return Ok(()) };
    tally.stop(stopped);
    checkpoint.map_or(Ok(()), |it| it.stop(stopped))
}

/// Adds a run to the tally and deletes any report that this makes redundant. Returns whether the run became its
/// bucket's example.
fn record_run(tally: &mut Tally, ended: &mut RunRecord) -> bool {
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
    let hashed = |input: &SweepInput| Ok((input.name.clone(), checkpoint::hash_of(&input.path)?));
    inputs.iter().map(hashed).collect()
}

/// Returns the shard's (scenario index, seed) pairs, ordered by seed so that an early stop still covers all scenarios.
fn pairs(inputs: usize, seeds: Seeds, shard: Shard) -> impl Iterator<Item = (usize, u64)> + Send {
    shard.select(seeds.all().flat_map(move |seed| (0..inputs).map(move |input| (input, seed))))
}

/// Executes one run. A failing run is repeated to write its report. A passing run that `--same` samples is repeated in
/// a different environment.
fn one(input: &SweepInput, seed: u64, args: &SweepArgs, program: Program) -> RunRecord {
    let (plan, again) = input.plan(seed, &args.plant, program);
    let report = disambiguate(report_folder(args.report_dir.as_deref(), &plan, program), program);
    let mut job = RunJob::by(program, plan);
    let first = parent::run(&job);
    let passed = first.verdict.as_ref().is_ok_and(|verdict| verdict.verdict == Status::Pass);
    let ends = match (passed, args.same.has(&job.plan)) {
        (true, false) => vec![first],
        (true, true) => repeated(&job, first),
        (false, _) => {
            job.report = absolute(&report).ok();
            job.commands = Some(repro::commands(&report, &again));
            let second = parent::run(&job);
            vec![first, second]
        }
    };
    run_result::record(again, &job.plan, &report, ends)
}

/// Repeats a run in a different environment and returns both outcomes. If they differ, runs the plan twice more with
/// reports to find the first differing event.
fn repeated(job: &RunJob, first: RunEnd) -> Vec<RunEnd> {
    let mut second = parent::run(&determinism::odd(job.clone()));
    if let (Ok(one), Ok(other)) = (&first.verdict, &second.verdict)
        && one != other
    {
        let told = determinism::run(&job.plan, job.program)
            .map_or_else(|error| error.to_string(), |twice| twice.describe());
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
