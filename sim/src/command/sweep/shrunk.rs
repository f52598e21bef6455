//! `--shrink`: the example of each bucket is made small as soon as it is found, while the sweep goes on.
//!
//! Somebody waits for the first search: it has all jobs, and no run begins meanwhile. Later, one search
//! at a time takes the place of a run. Examples for which there was no place are made small
//! at the end, and so are those of a sweep that goes on.

use std::path::Path;
use std::sync::{Mutex, MutexGuard};

use super::super::shrink;
use super::buckets::{Group, Kind, Small};
use super::ended::Ended;
use super::tally::count;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::Interrupt;

/// What is to be done next.
pub(super) enum Work {
    /// The run of a story with a seed.
    Run(usize, u64),
    /// The search for a smaller run.
    Shrink(Example),
}

/// What was done.
pub(super) enum Done {
    /// A run.
    Run(Box<Ended>),
    /// A search.
    Shrunk(Kind, Small),
}

/// The example of a bucket.
pub(super) struct Example {
    kind: Kind,
    report: String,
    /// How many runs its search makes at a time.
    jobs: usize,
}

/// Examples that wait for their search.
pub(super) struct Waiting {
    queue: Mutex<Queue>,
    /// How many runs the sweep makes at a time.
    jobs: usize,
    /// A search that has all jobs holds this lock.
    all_jobs: Mutex<()>,
}

#[derive(Default)]
struct Queue {
    examples: Vec<Example>,
    /// Those whose search has begun.
    begun: Vec<Kind>,
    is_busy: bool,
}

impl Waiting {
    /// Of a sweep that makes so many runs at a time.
    pub(super) fn new(jobs: usize) -> Waiting {
        Waiting { queue: Mutex::default(), jobs, all_jobs: Mutex::default() }
    }

    /// Looks for the smallest run that fails like the example.
    pub(super) fn shrink(&self, example: Example) -> Done {
        let Example { kind, report, jobs } = example;
        let _held = (jobs > 1).then(|| self.all_jobs.lock());
        let small = small(&report, &kind.bucket.checker, jobs);
        Done::Shrunk(kind, small)
    }

    /// Waits while a search has all jobs.
    pub(super) fn give_way(&self) {
        drop(self.all_jobs.lock());
    }

    /// A failure is the example of its bucket from now on.
    pub(super) fn add(&self, ended: &Ended) {
        let (Some((verdict, finding)), Some(report)) = (ended.finding(), &ended.report) else {
            return;
        };
        let kind = Kind::of(ended, &finding);
        let mut queue = self.queue();
        if can_shrink(verdict) && !queue.begun.contains(&kind) {
            // The report of the example before is gone.
            queue.examples.retain(|example| example.kind != kind);
            queue.examples.push(Example { kind, report: report.clone(), jobs: 1 });
        }
    }

    /// A search is over.
    pub(super) fn over(&self) {
        self.queue().is_busy = false;
    }

    /// The runs, with a search before the next one where an example waits.
    pub(super) fn between(
        &self,
        mut runs: impl Iterator<Item = (usize, u64)> + Send,
    ) -> impl Iterator<Item = Work> + Send {
        std::iter::from_fn(move || {
            let run = |(story, seed)| Work::Run(story, seed);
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
        self.queue.lock().expect("nobody panics with the queue")
    }
}

/// Whether a run with this verdict can be made small: a doubt and an error cannot.
pub(super) fn can_shrink(verdict: &str) -> bool {
    ["broken", "no_convergence"].contains(&verdict)
}

fn small(report: &str, checker: &str, jobs: usize) -> Small {
    match shrink::quietly(Path::new(report), checker, jobs, shrink::TIME) {
        Ok(shrunk) => Small::Run(Box::new(shrunk)),
        Err(error) => Small::None(error.to_string()),
    }
}

/// Shrinks the examples that are left, until somebody asks to stop.
pub(super) fn shrink_rest(
    groups: &mut [Group],
    jobs: usize,
    console: Console,
) -> Result<(), HarnessError> {
    let stop = Interrupt::heard()?;
    let mut groups: Vec<&mut Group> =
        groups.iter_mut().filter(|group| group.to_shrink().is_some()).collect();
    if !groups.is_empty() {
        let (first, seconds) = (count(groups.len() as u64, "failure"), shrink::TIME.as_secs());
        console.say(&format!("shrinks {first}, for at most {seconds} s each"));
    }
    for group in &mut groups {
        let Some((report, checker)) = group.to_shrink().filter(|_| !stop.asked()) else { break };
        let small = small(report, checker, jobs);
        console.say(&small.line(&group.kind));
        group.shrunk = Some(small);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::ended::Judged;
    use super::*;

    /// A failure whose kind is its fault.
    fn broken(seed: u64, fault: &str) -> Ended {
        let verdict = serde_json::json!({
            "version": 1, "scenario": "x", "seed": seed, "plants": [], "verdict": "broken",
            "checker": "kv", "reason": "it broke", "findings": [], "sim_seconds": 1.0,
            "operations": {"ok": 0, "fail": 0, "unknown": 0}, "faults": [], "probes": {}, "leaders": 0,
            "trace_hash": "", "plan_hash": "",
        });
        Ended {
            scenario: "x".to_owned(),
            seed,
            faults: vec![fault.to_owned()],
            judged: Judged::Verdict(serde_json::from_value(verdict).unwrap()),
            cpu_seconds: 0.1,
            peak_mb: 1.5,
            repeated: false,
            report: Some(format!("reports/{seed}")),
            repro: String::new(),
        }
    }

    #[test]
    fn one_example_of_each_bucket_takes_the_place_of_a_run() {
        let waiting = Waiting::new(2);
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
