//! The `sweep` command of every harness: runs many seeds in parallel, and keeps one report per group of failures.
//!
//! A harness supplies a [`Subject`], which makes and shrinks a run, and a [`Review`], which adds to the summary.
//!
//! | module | purpose |
//! |---|---|
//! | `schedule`, `fresh` | decide which runs to make |
//! | `checkpoint`, `merge` | resume a sweep, and combine its shards |
//! | `tally`, `summary` | sum the results |
//! | `failures`, `shrink_queue` | group the failures, and shrink an example of each |
//! | `output` | writes the page, the JUnit file and the record of the night |

mod checkpoint;
mod failures;
mod fresh;
mod merge;
mod output;
mod schedule;
mod shrink_queue;
mod stopped;
mod summary;
mod tally;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use crate::flags::SweepFlags;
use crate::{FileHashes, Interrupt, Limits, Order, RunRecord, Sweep, count};
pub use checkpoint::Identity;
use checkpoint::{CheckpointWriter, Header};
pub use failures::Shrunk;
pub use merge::merge;
pub use output::{Finished, Output};
pub use schedule::Input;
use schedule::Schedule;
use shrink_queue::{Done, Example, ShrinkQueue, Work};
use stopped::Stopped;
pub use summary::{Objection, Remarks, Summary};
use tally::Tally;

/// The exit code of a command that has no verdict.
pub const EXIT_ERROR: u8 = 4;

/// The length of a sweep that names no seeds.
const DEFAULT_TIME: Duration = Duration::from_mins(1);
const DEFAULT_LEAST_SEEDS: u64 = 10;

/// What a sweep tests.
pub trait Subject: Sync {
    /// Makes the run of an input with a seed. If it passes and `is_repeated`, checks that it repeats.
    fn run(&self, input: usize, seed: u64, is_repeated: bool) -> RunRecord;

    /// Writes the report of a failure that becomes an example, unless [`Subject::run`] has done so.
    fn write_report(&self, _run: &mut RunRecord) {}

    /// Shrinks the run of a report, and preserves the failure of `checker`.
    fn shrink(&self, report: &Path, checker: &str, jobs: usize) -> Result<Shrunk, String>;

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

/// Where a sweep says what it is doing.
pub trait Progress {
    /// Prints a line.
    fn line(&self, text: &str);

    /// Shows that `done` of `all` seeds have run. `all` is 0 once the runs have ended.
    fn status(&self, _done: u64, _all: u64, _text: &str) {}
}

/// When the examples of failures are shrunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shrinking {
    /// Not at all.
    Never,
    /// Each failure that gets a report, while the sweep continues.
    Meanwhile,
    /// One failure of each group, after the last run.
    Afterwards,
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
    /// Whether the runs of one seed take all jobs.
    pub is_one_seed_at_a_time: bool,
    /// When to shrink.
    pub shrinking: Shrinking,
    /// Stops the sweep gracefully.
    pub interrupt: Interrupt,
    /// Where the results go.
    pub output: Output<'a>,
}

/// The state that the results of a sweep update.
struct Books<'a> {
    tally: Tally,
    review: &'a mut dyn Review,
    checkpoint: Option<CheckpointWriter>,
}

impl Driver<'_> {
    /// Runs all seeds of all inputs, or one shard of these runs.
    pub fn run(
        &self,
        subject: &dyn Subject,
        review: &mut dyn Review,
        progress: &dyn Progress,
    ) -> Result<Finished, String> {
        let flags = self.flags;
        self.output.check(flags.shard)?;
        subject.check_reports().map_err(|refusal| refusal.to_string())?;
        let seeds = fresh::seeds(flags)?;
        let schedule = Schedule::new(&self.inputs, seeds, self.first_seed, flags.shard);
        let tally = Tally::of(&schedule, flags.output.junit.is_some());
        let mut books = Books { tally, review, checkpoint: None };
        let done = self.resume(subject, &schedule, &mut books, progress)?;
        self.output.begin(&books.tally, flags.shard)?;
        progress.line(&self.announcement(&schedule, books.tally.left()));
        let is_done =
            |input: usize, seed: u64| done.contains(&(self.inputs[input].name.clone(), seed));
        let runs = schedule.runs().filter(|(input, seed)| !is_done(*input, *seed));
        let written = self
            .run_all(subject, runs, &mut books, progress)
            .and_then(|()| self.shrink_rest(subject, &mut books, progress));
        let hint = books.tally.hint(flags.checkpoint.is_some()).filter(|_| written.is_ok());
        let notices = hint.into_iter().map(|hint| format!("  {hint}")).collect();
        books.tally.error = written.err();
        Ok(self.output.finish(&books.tally, books.review, notices, flags.shard))
    }

    /// Opens the checkpoint, and returns the scenarios and seeds that it has.
    fn resume(
        &self,
        subject: &dyn Subject,
        schedule: &Schedule<'_>,
        books: &mut Books<'_>,
        progress: &dyn Progress,
    ) -> Result<BTreeSet<(String, u64)>, String> {
        let Some(file) = &self.flags.checkpoint else { return Ok(BTreeSet::new()) };
        let header = Header::new(subject.identity()?, schedule, self.flags.same);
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
        if !kept.ended.is_empty() {
            let done = count(kept.ended.len() as u64, "run");
            progress.line(&format!("resuming from {}: {done} already done", file.display()));
        }
        Ok(kept.ended.into_iter().map(|run| (run.scenario, run.seed)).collect())
    }

    fn announcement(&self, schedule: &Schedule<'_>, runs: u64) -> String {
        let hours = self.flags.hours.map(|hours| format!(" or {hours} h"));
        let time = hours.or(self.flags.max_seconds.map(|seconds| format!(" or {seconds} s")));
        let length = if self.flags.is_default_length {
            let first = schedule.seeds.span().start;
            format!("from {first} for a minute, at least {DEFAULT_LEAST_SEEDS}")
        } else {
            format!("{}, {}", schedule.seeds, count(runs, "run"))
        };
        format!(
            "sim=on {}, seeds {length}{}, {} at a time",
            count(self.inputs.len() as u64, "scenario"),
            time.unwrap_or_default(),
            self.flags.jobs(),
        )
    }

    /// Executes runs until all are done, a limit is reached, or writing the checkpoint fails.
    fn run_all(
        &self,
        subject: &dyn Subject,
        runs: impl Iterator<Item = (usize, u64)> + Send,
        books: &mut Books<'_>,
        progress: &dyn Progress,
    ) -> Result<(), String> {
        let (flags, inputs) = (self.flags, &self.inputs);
        let mut limits = Limits::start(flags.time_limit())
            .with_interrupt(self.interrupt.clone())
            .with_max_failures(flags.max_failures);
        if flags.is_default_length {
            let least_runs = DEFAULT_LEAST_SEEDS.saturating_sub(books.tally.done);
            limits = limits.with_usual_time(DEFAULT_TIME, least_runs);
        }
        limits.add_failures(books.tally.failed());
        let queue = ShrinkQueue::new(flags.jobs());
        let all = books.tally.left();
        let work = |work| match work {
            Work::Run(input, seed) => {
                let is_repeated = flags.same.has(&inputs[input].name, seed);
                Done::Run(Box::new(subject.run(input, seed, is_repeated)))
            }
            Work::Shrink(example) => queue.shrink(example, subject),
        };
        let record = |done| {
            match done {
                Done::Shrunk(Example { kind, report, .. }, outcome) => {
                    progress.line(&outcome.line(&kind));
                    queue.over();
                    books.shrunk(kind, &report, outcome)?;
                }
                Done::Run(mut run) => {
                    let failed_before = books.tally.failed();
                    books.record(&mut run, subject, |example| {
                        example.failure_line().inspect(|line| progress.line(line));
                        if self.shrinking == Shrinking::Meanwhile {
                            queue.add(example);
                        }
                    })?;
                    limits.add_failures(books.tally.failed() - failed_before);
                    progress.status(all - books.tally.left(), all, &books.tally.brief());
                }
            }
            Ok::<_, String>(false)
        };
        let on_limit = &|| progress.line("stopping: waiting for the runs in progress to finish");
        let order = if self.is_ordered { Order::Input } else { Order::Completion { on_limit } };
        let jobs = if self.is_one_seed_at_a_time { 1 } else { flags.jobs() };
        let limit = Sweep { jobs, order, limits: &limits }.run(queue.between(runs), work, record);
        progress.status(0, 0, "");
        let Some(limit) = limit? else { return Ok(()) };
        let stopped = Stopped::by(limit, flags, &limits);
        books.tally.stop(stopped);
        books.checkpoint.as_mut().map_or(Ok(()), |writer| writer.stop(stopped))
    }

    /// Shrinks the remaining examples, until interrupted. A shrink can split a group, which then has another example.
    fn shrink_rest(
        &self,
        subject: &dyn Subject,
        books: &mut Books<'_>,
        progress: &dyn Progress,
    ) -> Result<(), String> {
        while !self.interrupt.is_set()
            && let Some((kind, report)) = books.tally.failures.next_to_shrink(self.shrinking)
        {
            progress.line(&format!("shrinking {report}"));
            let outcome = shrink_queue::shrink(subject, &report, &kind, self.flags.jobs());
            progress.line(&outcome.line(&kind));
            books.shrunk(kind, &report, outcome)?;
        }
        Ok(())
    }
}

impl Books<'_> {
    /// Records the runs of a seed, and passes each that becomes an example to `on_example`.
    fn record(
        &mut self,
        seed: &mut RunRecord,
        subject: &dyn Subject,
        on_example: impl Fn(&RunRecord),
    ) -> Result<(), String> {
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
        outcome: failures::ShrinkOutcome,
    ) -> Result<(), String> {
        let written = self.checkpoint.as_mut().map(|writer| writer.keep_shrink(report, &outcome));
        self.tally.failures.shrunk(kind, outcome);
        written.unwrap_or(Ok(()))
    }
}

#[cfg(test)]
mod tests;
