//! The `sweep` command of every harness: runs many seeds in parallel, and keeps one report per group of failures.
//!
//! A harness supplies a [`Subject`], which makes and shrinks a run, and a [`Review`], which adds to the summary.
//!
//! | module | purpose |
//! |---|---|
//! | `schedule`, `fresh` | decide which runs to make |
//! | `checkpoint`, `merge` | resume a sweep, and combine its shards |
//! | `tally`, `summary` | sum the results |
//! | `failures` | groups the failures, and chooses an example of each to shrink |
//! | `progress` | shows how far the sweep is |
//! | `output` | writes the page, the JUnit file and the record of the night |

mod checkpoint;
mod failures;
mod fresh;
mod merge;
mod output;
mod progress;
mod schedule;
mod stopped;
mod summary;
mod tally;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use crate::console::Console;
use crate::flags::SweepFlags;
use crate::reach::Tracker;
use crate::{FileHashes, Limits, Order, Outcome, RunReach, RunRecord, Sweep, count, interrupt};
use checkpoint::{CheckpointWriter, Header};
pub use checkpoint::{Identity, is_of_etcd};
use failures::ShrinkOutcome;
pub use failures::Shrunk;
pub use merge::merge;
pub use output::{Finished, Output};
use progress::Progress;
pub use schedule::Input;
use schedule::Schedule;
use stopped::Stopped;
pub use summary::{Objection, Remarks, Summary};
use tally::Tally;

/// The exit code of a command that has no verdict.
pub const EXIT_ERROR: u8 = 4;

/// The length of a sweep that names no seeds.
const DEFAULT_TIME: Duration = Duration::from_mins(1);
const DEFAULT_LEAST_SEEDS: u64 = 10;

/// A sweep of fewer runs gets no control, which would add too much to it.
const CONTROL_FROM_RUNS: u64 = 10;

/// What a sweep tests.
pub trait Subject: Sync {
    /// Makes the run of an input with a seed. If it passes and `is_repeated`, checks that it repeats.
    fn run(&self, input: usize, seed: u64, is_repeated: bool) -> RunRecord;

    /// Returns what follows the coverage of the runs, if they have any.
    fn tracker(&self) -> Option<&Tracker> {
        None
    }

    /// Makes the control, a run without faults, and returns what that has reached.
    fn run_without_faults(&self, _input: usize, _seed: u64) -> Option<RunReach> {
        None
    }

    /// Writes the report of a failure that becomes an example, unless [`Subject::run`] has done so.
    fn write_report(&self, _run: &mut RunRecord) {}

    /// Shrinks the run of a report, and preserves the failure with which its verdict begins.
    fn shrink(&self, report: &Path) -> Result<Shrunk, String>;

    /// Returns what a checkpoint must have been written for.
    fn identity(&self) -> Result<Identity, String>;

    /// Says how the program differs from the one that has read `files`, and that has passed `seed` if there is one.
    fn change(&self, _files: &FileHashes, _seed: Option<u64>) -> Option<String> {
        None
    }

    /// Fails if a report would replace a file that Mettle has not written.
    fn check_reports(&self) -> std::io::Result<()> {
        Ok(())
    }
}

/// What a harness makes of the results, beyond their sums.
pub trait Review {
    /// Sees each run, also those of a checkpoint.
    fn add(&mut self, _run: &RunRecord) {}

    /// Returns its additions to the output.
    fn remarks(&self, summary: &Summary) -> Remarks;
}

/// One sweep.
pub struct Driver<'a> {
    /// The command line.
    pub flags: &'a SweepFlags,
    /// The scenarios, in an order that is the same on every machine.
    pub inputs: Vec<Input>,
    /// A seed that runs before the others, such as that of a saved plan.
    pub first_seed: Option<u64>,
    /// Whether results are recorded in the order of the seeds, so that the outcome does not depend on `--jobs`.
    pub is_ordered: bool,
    /// Where the progress goes.
    pub console: Console,
    /// Where the results go.
    pub output: Output<'a>,
}

/// The state that the results of a sweep update.
struct Books<'a> {
    tally: Tally,
    review: &'a mut dyn Review,
    checkpoint: Option<CheckpointWriter>,
    /// What the control has reached, until the next record takes it along.
    control: Option<RunReach>,
}

impl Driver<'_> {
    /// Runs all seeds of all inputs, or one shard of these runs.
    pub fn run(&self, subject: &dyn Subject, review: &mut dyn Review) -> Result<Finished, String> {
        let flags = self.flags;
        self.output.check(flags.shard)?;
        subject.check_reports().map_err(|refusal| refusal.to_string())?;
        let seeds = fresh::seeds(flags)?;
        let schedule = Schedule::new(&self.inputs, seeds, self.first_seed, flags.shard);
        let tally =
            Tally::of(&schedule, flags.output.junit.is_some()).open_ended(flags.seeds.is_none());
        let mut books = Books { tally, review, checkpoint: None, control: None };
        let done = self.resume(subject, &schedule, &mut books)?;
        self.output.begin(&books.tally, flags.shard)?;
        self.console.text(&self.announcement(&schedule, books.tally.left()));
        let is_done =
            |input: usize, seed: u64| done.contains(&(self.inputs[input].name.clone(), seed));
        books.control = schedule.runs().next().and_then(|run| control(subject, run, &books.tally));
        let runs = schedule.runs().filter(|(input, seed)| !is_done(*input, *seed));
        let written = self
            .run_all(subject, runs, &mut books)
            .and_then(|()| self.shrink_rest(subject, &mut books));
        let hint = books.tally.hint(flags.checkpoint.is_some()).filter(|_| written.is_ok());
        let unmatched = subject.tracker().into_iter().flat_map(Tracker::unmatched_names);
        let unmatched =
            unmatched.map(|name| format!("no node has loaded a file for --cover {name}"));
        let notices = hint.into_iter().map(str::to_owned).chain(unmatched).collect();
        books.tally.error = written.err();
        Ok(self.output.finish(&books.tally, books.review, notices, flags.shard))
    }

    /// Opens the checkpoint, and returns the scenarios and seeds that it has.
    fn resume(
        &self,
        subject: &dyn Subject,
        schedule: &Schedule<'_>,
        books: &mut Books<'_>,
    ) -> Result<BTreeSet<(String, u64)>, String> {
        let Some(file) = &self.flags.checkpoint else { return Ok(BTreeSet::new()) };
        let header = Header::new(subject.identity()?, schedule, self.flags.repeated());
        let (writer, kept) = CheckpointWriter::open(file, &header)?;
        let passed = kept.ended.iter().find(|run| run.finding().is_none());
        if let Some(change) = subject.change(&kept.files(), passed.map(|run| run.seed)) {
            return Err(format!(
                "{} is the checkpoint of another program: {change}\n  \
                 remedy: remove the file, or name another one with --checkpoint",
                file.display()
            ));
        }
        books.checkpoint = Some(writer);
        books.tally.begun.clear();
        kept.add_to(&mut books.tally, books.review);
        if let Some(tracker) = subject.tracker() {
            let reached =
                kept.ended.iter().flat_map(RunRecord::with_others).flat_map(|run| &run.reach);
            reached.cloned().for_each(|mut reach| _ = tracker.sift(&mut reach));
        }
        if !kept.ended.is_empty() {
            let done = count(kept.ended.len() as u64, "run");
            self.console.text(&format!("resuming from {}: {done} already done", file.display()));
        }
        Ok(kept.ended.into_iter().map(|run| (run.scenario, run.seed)).collect())
    }

    fn announcement(&self, schedule: &Schedule<'_>, runs: u64) -> String {
        let flags = self.flags;
        let time = flags
            .hours
            .map(|hours| format!("{hours} h"))
            .or(flags.max_seconds.map(|seconds| format!("{seconds} s")));
        let (seeds, first, runs) =
            (&schedule.seeds, schedule.seeds.span().start, count(runs, "run"));
        let length = match (&flags.seeds, time) {
            (None, None) => format!("from {first} for a minute, at least {DEFAULT_LEAST_SEEDS}"),
            (None, Some(time)) => format!("from {first} for {time}"),
            (Some(_), None) => format!("{seeds}, {runs}"),
            (Some(_), Some(time)) => format!("{seeds}, {runs} or {time}"),
        };
        format!("sweeping {}: seeds {length}, {} at a time", self.name(), flags.jobs.get())
    }

    fn name(&self) -> String {
        match &self.inputs[..] {
            [only] => only.name.clone(),
            all => count(all.len() as u64, "scenario"),
        }
    }

    /// Executes runs until all are done, a limit is reached, or writing the checkpoint fails.
    fn run_all(
        &self,
        subject: &dyn Subject,
        runs: impl Iterator<Item = (usize, u64)> + Send,
        books: &mut Books<'_>,
    ) -> Result<(), String> {
        let (flags, inputs) = (self.flags, &self.inputs);
        let mut limits = Limits::start(flags.time_limit()).with_max_failures(flags.failure_limit());
        if flags.is_default_length() {
            let least_runs = DEFAULT_LEAST_SEEDS.saturating_sub(books.tally.done);
            limits = limits.with_usual_time(DEFAULT_TIME, least_runs);
        }
        limits.add_failures(books.tally.failed());
        let progress =
            Progress::new(self.console, &limits, flags.seeds.as_ref().map(|_| books.tally.left()));
        let work = |(input, seed): (usize, u64)| {
            let run = subject.run(input, seed, flags.repeated().has(&inputs[input].name, seed));
            // An interrupt ends the runs in progress, and that is no error of theirs.
            let is_cut = |run: &RunRecord| {
                matches!(run.judged, Outcome::Error(_)) || flags.crash_points.is_some()
            };
            Some(run).filter(|run| !(interrupt::is_set() && is_cut(run)))
        };
        let record = |run: Option<RunRecord>| {
            let Some(mut run) = run else { return Ok(false) };
            let failed_before = books.tally.failed();
            books.record(&mut run, subject, |example| progress.line(&example.view().brief()))?;
            limits.add_failures(books.tally.failed() - failed_before);
            progress.advance(books.tally.brief());
            Ok::<_, String>(false)
        };
        let order = if self.is_ordered { Order::Input } else { Order::Completion };
        let jobs = if flags.crash_points.is_some() { 1 } else { flags.jobs.get() };
        let limit =
            progress.during(|| Sweep { jobs, order, limits: &limits }.run(runs, work, record));
        let limit = limit?.or(interrupt::is_set().then_some(crate::Limit::Interrupt));
        let Some(limit) = limit.filter(|_| books.tally.left() > 0) else { return Ok(()) };
        let stopped = Stopped::by(limit, flags, &limits);
        books.tally.stop(stopped);
        books.checkpoint.as_mut().map_or(Ok(()), |writer| writer.stop(stopped))
    }

    /// Shrinks the remaining examples, until interrupted. A shrink can split a group, which then has another example.
    fn shrink_rest(&self, subject: &dyn Subject, books: &mut Books<'_>) -> Result<(), String> {
        while !interrupt::is_set()
            && !self.flags.shrink_time().is_zero()
            && let Some((kind, report)) = books.tally.failures.next_to_shrink()
        {
            self.console.text(&format!(
                "shrinking {report}, for at most {} s",
                self.flags.shrink_time().as_secs()
            ));
            let outcome = subject
                .shrink(Path::new(&report))
                .map_or_else(ShrinkOutcome::None, |it| ShrinkOutcome::Run(Box::new(it)));
            books.shrunk(kind, &report, outcome)?;
        }
        Ok(())
    }
}

/// Makes a run without faults, to tell what only faults reach, unless the sweep has one or is short.
fn control(subject: &dyn Subject, (input, seed): (usize, u64), tally: &Tally) -> Option<RunReach> {
    let is_wanted = !tally.reach.has_control && tally.left() >= CONTROL_FROM_RUNS;
    let tracker = subject.tracker().filter(|_| is_wanted)?;
    let mut reach = RunReach { is_control: true, ..subject.run_without_faults(input, seed)? };
    tracker.sift(&mut reach);
    Some(reach)
}

impl Books<'_> {
    /// Records the runs of a seed, and passes each that becomes an example to `on_example`.
    fn record(
        &mut self,
        seed: &mut RunRecord,
        subject: &dyn Subject,
        on_example: impl Fn(&RunRecord),
    ) -> Result<(), String> {
        seed.reach.extend(self.control.take());
        let mut others = std::mem::take(&mut seed.others);
        for run in std::iter::once(&mut *seed).chain(&mut others) {
            if self.tally.failures.wants_report(run) {
                subject.write_report(run);
            }
            self.review.add(run);
            let placement = self.tally.add(run);
            if let Some(folder) = placement.spare {
                // The output, the shrink queue and the checkpoint must not refer to the deleted report.
                run.report.take_if(|own| *own == folder);
                mettle_output::report::remove(folder.as_ref());
            }
            if placement.is_first {
                on_example(run);
            }
        }
        seed.others = others;
        self.tally.done += 1;
        self.checkpoint.as_mut().map_or(Ok(()), |writer| writer.keep(seed))
    }

    fn shrunk(
        &mut self,
        kind: failures::BucketKey,
        report: &str,
        outcome: ShrinkOutcome,
    ) -> Result<(), String> {
        let written = self.checkpoint.as_mut().map(|writer| writer.keep_shrink(report, &outcome));
        self.tally.failures.shrunk(kind, outcome);
        written.unwrap_or(Ok(()))
    }
}

#[cfg(test)]
mod tests;
