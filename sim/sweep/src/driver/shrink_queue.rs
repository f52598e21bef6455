//! `sweep --shrink`: shrinks each bucket's example as soon as it is found, while the sweep continues.
//!
//! The user is waiting for the first result, so the first shrink gets all jobs and pauses new runs. Later shrinks run
//! one at a time, each in one job slot. Examples that are still queued, or were loaded from a checkpoint file, are
//! shrunk at the end.

use std::path::Path;
use std::sync::{Mutex, MutexGuard};

use super::Subject;
use super::failures::{BucketKey, ShrinkOutcome, can_shrink};
use crate::RunRecord;

/// A task for a sweep worker.
pub(super) enum Work {
    /// Run the scenario with this index and this seed.
    Run(usize, u64),
    /// Shrink a bucket's example.
    Shrink(Example),
}

/// The result of a [`Work`] item.
pub(super) enum Done {
    /// A finished run.
    Run(Box<RunRecord>),
    /// A finished shrink of this example.
    Shrunk(Example, ShrinkOutcome),
}

/// A bucket's example that is queued for shrinking.
pub(super) struct Example {
    pub(super) kind: BucketKey,
    pub(super) report: String,
    /// Number of parallel runs for its shrink.
    jobs: usize,
}

/// The queue of examples to shrink.
pub(super) struct ShrinkQueue {
    queue: Mutex<Queue>,
    /// Number of parallel runs of the sweep.
    jobs: usize,
    /// Held by a shrink that uses all jobs.
    all_jobs: Mutex<()>,
}

#[derive(Default)]
struct Queue {
    examples: Vec<Example>,
    /// The buckets whose shrink has started.
    begun: Vec<BucketKey>,
    is_busy: bool,
}

impl ShrinkQueue {
    /// Creates an empty queue for a sweep with `jobs` parallel runs.
    pub(super) fn new(jobs: usize) -> ShrinkQueue {
        ShrinkQueue { queue: Mutex::default(), jobs, all_jobs: Mutex::default() }
    }

    /// Shrinks an example.
    pub(super) fn shrink(&self, example: Example, subject: &dyn Subject) -> Done {
        let _held = (example.jobs > 1).then(|| self.all_jobs.lock());
        let outcome = shrink(subject, &example.report, &example.kind, example.jobs);
        Done::Shrunk(example, outcome)
    }

    /// Queues a failure that has become its bucket's example, unless that bucket's shrink has already started.
    pub(super) fn add(&self, ended: &RunRecord) {
        let (Some((verdict, _)), Some(kind), Some(report)) =
            (ended.finding(), BucketKey::of(ended), &ended.report)
        else {
            return;
        };
        let mut queue = self.queue();
        if can_shrink(verdict) && !queue.begun.contains(&kind) {
            // Drop the bucket's previous example, whose report has been deleted.
            queue.examples.retain(|example| example.kind != kind);
            queue.examples.push(Example { kind, report: report.clone(), jobs: 1 });
        }
    }

    /// Marks the current shrink as finished, so that the next can start.
    pub(super) fn over(&self) {
        self.queue().is_busy = false;
    }

    /// Interleaves `runs` with shrinks. A queued example goes first whenever no other shrink is running. Blocks
    /// while a shrink is using all jobs.
    pub(super) fn between(
        &self,
        mut runs: impl Iterator<Item = (usize, u64)> + Send,
    ) -> impl Iterator<Item = Work> + Send {
        std::iter::from_fn(move || {
            drop(self.all_jobs.lock());
            let run = |(input, seed)| Work::Run(input, seed);
            self.next().map(Work::Shrink).or_else(|| runs.next().map(run))
        })
    }

    fn next(&self) -> Option<Example> {
        let mut queue = self.queue();
        if queue.is_busy || queue.examples.is_empty() {
            return None;
        }
        let mut example = queue.examples.remove(0);
        if queue.begun.is_empty() {
            example.jobs = self.jobs;
        }
        queue.begun.push(example.kind.clone());
        queue.is_busy = true;
        Some(example)
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("the queue's lock is not poisoned")
    }
}

pub(super) fn shrink(
    subject: &dyn Subject,
    report: &str,
    kind: &BucketKey,
    jobs: usize,
) -> ShrinkOutcome {
    match subject.shrink(Path::new(report), &kind.bucket.checker, jobs) {
        Ok(shrunk) => ShrinkOutcome::Run(Box::new(shrunk)),
        Err(reason) => ShrinkOutcome::None(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a failed run whose bucket is determined by `fault`.
    fn broken(seed: u64, fault: &str) -> RunRecord {
        RunRecord {
            faults: vec![fault.to_owned()],
            report: Some(format!("reports/{seed}")),
            ..super::super::tests::run(seed, "broken")
        }
    }

    #[test]
    fn one_example_of_each_bucket_takes_the_place_of_a_run() {
        let waiting = ShrinkQueue::new(2);
        let mut work = waiting.between((0..9).map(|seed| (0, seed)));
        let mut next = || match work.next() {
            Some(Work::Run(_, seed)) => format!("run {seed}"),
            Some(Work::Shrink(example)) => format!("{} ×{}", example.report, example.jobs),
            None => "nothing".to_owned(),
        };
        assert_eq!(next(), "run 0");
        for ended in [broken(7, "kill"), broken(8, "pause"), broken(4, "kill")] {
            waiting.add(&ended);
        }
        assert_eq!(
            [next(), next()],
            ["reports/8 ×2", "run 1"],
            "one at a time, the first with all jobs"
        );
        waiting.over();
        waiting.add(&broken(2, "pause"));
        assert_eq!(next(), "reports/4 ×1", "the lowest seed is the example");
        waiting.over();
        assert_eq!(next(), "run 2", "each bucket once");
    }
}
