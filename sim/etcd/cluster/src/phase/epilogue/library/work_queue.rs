//! Random producers and workers on a small work queue, compared with a model of the manual.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use mettle_client::{QueueOptions, WorkQueue};
use mettle_scenarios::time::MILLISECOND;

use crate::phase::epilogue::rig::{Checked, Rig, ensure};
use crate::show::list;

const STEPS: usize = 300;
const KEYS_MAX: usize = 3;
const FIRST_RETRY_NS: u64 = 5 * MILLISECOND;
const RETRY_MAX_NS: u64 = 25 * MILLISECOND;
/// The resolution of timers.
const SLACK_NS: u64 = 2 * MILLISECOND;

#[derive(Default)]
struct Model {
    /// When each key is due (ns), once no worker has it.
    due: BTreeMap<u64, u64>,
    running: Vec<u64>,
    /// The consecutive failures of every key in the queue.
    failures: BTreeMap<u64, u32>,
}

impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = self.failures.iter().map(|(key, failures)| {
            let running = if self.running.contains(key) { " running" } else { "" };
            let due = self.due.get(key).map(|ns| format!(" due at {ns} ns")).unwrap_or_default();
            format!("{key}{running}{due} after {failures} failures")
        });
        write!(f, "a queue with the keys {}", list(keys))
    }
}

impl Model {
    fn has_room(&self, key: u64) -> bool {
        self.failures.len() < KEYS_MAX || self.failures.contains_key(&key)
    }

    fn add(&mut self, key: u64) {
        self.failures.entry(key).or_default();
        self.due.insert(key, 0);
    }

    fn is_due(&self, key: u64, at_ns: u64) -> bool {
        !self.running.contains(&key) && self.due.get(&key).is_some_and(|it| *it <= at_ns)
    }

    fn finish(&mut self, key: u64, is_done: bool, now_ns: u64) {
        self.running.retain(|it| *it != key);
        let failures = self.failures.remove(&key).unwrap_or(0);
        if !is_done {
            self.due
                .entry(key)
                .or_insert(now_ns + RETRY_MAX_NS.min(FIRST_RETRY_NS << failures.min(8)));
            self.failures.insert(key, failures + 1);
        } else if self.due.contains_key(&key) {
            self.add(key);
        }
    }
}

pub(in crate::phase::epilogue) async fn run(rig: &Rig) -> Checked {
    let [first_retry, retry_max] = [FIRST_RETRY_NS, RETRY_MAX_NS].map(Duration::from_nanos);
    let queue =
        WorkQueue::new(&rig.library(), QueueOptions { keys_max: KEYS_MAX, first_retry, retry_max });
    // These poll only the calls that were woken, so a lost wake-up shows.
    let (mut producer, mut workers) = (FuturesUnordered::new(), FuturesUnordered::new());
    let (mut model, mut taken, mut adding) =
        (Model::default(), Vec::<mettle_client::Work<u64>>::new(), 0);
    for _ in 0..STEPS {
        match rig.below(12) {
            0 | 1 if producer.is_empty() => {
                adding = rig.below(KEYS_MAX as u64 + 1);
                producer.push(queue.add(adding));
            }
            2..=5 if workers.len() < 3 => workers.push(queue.next()),
            6..=8 if !taken.is_empty() => {
                let (work, is_done) =
                    (taken.swap_remove(rig.below(taken.len() as u64) as usize), rig.one_in(3));
                model.finish(*work.key(), is_done, rig.run.now_ns());
                if is_done {
                    work.done();
                }
            }
            9 if rig.one_in(4) => workers.clear(),
            _ => rig.pause(1 + rig.below(5)).await,
        }
        if !producer.is_empty() {
            let is_added = producer.next().now_or_never().is_some();
            ensure!(
                rig,
                is_added == model.has_room(adding),
                "a work queue misapplied its limit: key {adding} in {model}"
            );
            if is_added {
                model.add(adding);
            }
        }
        let now_ns = rig.run.now_ns();
        while let Some(work) = (0..3).find_map(|_| workers.next().now_or_never().flatten()) {
            let key = *work.key();
            ensure!(
                rig,
                model.is_due(key, now_ns + SLACK_NS),
                "a work queue gave out a key that is not due: {key} at {now_ns} ns in {model}"
            );
            model.due.remove(&key);
            model.running.push(key);
            taken.push(work);
        }
        let is_late =
            !workers.is_empty() && model.due.keys().any(|it| model.is_due(*it, now_ns - SLACK_NS));
        ensure!(rig, !is_late, "a worker waits although a key is due: at {now_ns} ns in {model}");
    }
    Ok(())
}
