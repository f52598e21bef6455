//! The operations after the faults, and what each must show.
//!
//! A reply alone is no progress for a lock, a queue or a log with consumers: they can answer "nothing for you" for ever.

use std::collections::{BTreeMap, BTreeSet};

use mettle_workloads::Model;
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::Draw;
use crate::workload::Workload;

/// The values of the final operations lie above this one, and those of a plan below.
pub(super) const FINAL_VALUES: u64 = 1_000_000_000;
/// The number of keys that one of the last transactions writes.
const KEYS_PER_TRANSACTION: usize = 8;
/// A consumer gets new values after its first empty result, and again after this many, because it may have begun
/// behind them. The interval doubles each time, so that a slow one catches up.
const MISSES_PER_SUPPLY: u32 = 10;

/// A sequence of final operations. All but the last are listed in the order in which they run.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Part {
    /// What each client of the traffic does, on the connection that it has.
    Client,
    /// The reads of all data, and the first writes.
    Opening,
    /// A write and a read of each key that transactions have used. Only the opening reads must show every write.
    Rewrite,
    /// What is sent to each node.
    Probe,
    /// What must see the writes of the parts before it.
    Closing,
    /// A new value for each key, for a consumer that has got none.
    Supply,
}

/// What ends the repetitions of an operation.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Goal {
    Success,
    /// A success or a refusal. A client may refuse to release a lock that it does not hold.
    Answer,
    /// The client gets the lock.
    Grant,
    /// It dequeues a value.
    Delivery,
    /// It finds the queue empty.
    Emptiness,
    /// It has polled a record of each key that was sent after its first poll.
    Records,
}

/// Draws the operations of a part.
pub(super) fn draw(part: Part, workload: &dyn Workload, draw: &mut Draw) -> Vec<(Value, Goal)> {
    use Goal::{Answer, Delivery, Emptiness, Grant, Records, Success};
    let succeeding = |ops: Vec<Value>| ops.into_iter().map(|op| (op, Success)).collect::<Vec<_>>();
    let poll = (json!({"poll": (0..draw.keys()).collect::<Vec<_>>()}), Records);
    let send = |key: u64, draw: &mut Draw| (json!({"send": [key, draw.unique()]}), Success);
    let enqueue = |draw: &mut Draw| (json!({"enqueue": draw.unique()}), Success);
    let with_goals = |draw: &mut Draw, goals: &[Goal]| {
        workload.final_ops(draw).into_iter().zip(goals.iter().copied()).collect()
    };
    let bare = |verb: &str, goal| (json!(verb), goal);
    match (workload.kind().standard(), part) {
        (Some(Model::Lock), Part::Client) => {
            vec![bare("release", Answer), bare("acquire", Grant), bare("release", Answer)]
        }
        (Some(Model::Lock), Part::Opening) => with_goals(draw, &[Grant, Success]),
        (Some(Model::Lock), Part::Probe) => with_goals(draw, &[Grant, Answer]),

        (Some(Model::Queue), Part::Client) => vec![bare("dequeue", Delivery)],
        (Some(Model::Queue), Part::Opening) => Vec::new(),
        (Some(Model::Queue), Part::Probe) => vec![enqueue(draw), bare("dequeue", Delivery)],
        // A dequeue of unknown outcome hides one value, and a drain any number. So the drain comes last, and goes to
        // the node that has just served.
        (Some(Model::Queue), Part::Closing) => {
            with_goals(draw, &[Success, Delivery, Emptiness, Success])
        }
        (Some(Model::Queue), Part::Supply) => vec![enqueue(draw)],

        (Some(Model::Kafka), Part::Client) => vec![poll],
        (Some(Model::Kafka), Part::Probe) => vec![send(0, draw), poll],
        // The poll waits for the newest records, so that a read which lags does not make them look lost.
        (Some(Model::Kafka), Part::Closing) => {
            let read = (json!({"read": poll.0["poll"]}), Success);
            vec![poll, read]
        }
        (Some(Model::Kafka), Part::Supply) => (0..draw.keys()).map(|key| send(key, draw)).collect(),

        (Some(Model::ListAppend), Part::Rewrite) => succeeding(rewrite("append", draw)),
        (Some(Model::RwRegister), Part::Rewrite) => succeeding(rewrite("w", draw)),

        (_, Part::Opening) => succeeding(workload.final_ops(draw)),
        (_, Part::Probe) => succeeding(probe(workload, draw)),
        _ => Vec::new(),
    }
}

fn rewrite(verb: &str, draw: &mut Draw) -> Vec<Value> {
    let mut transactions = Vec::new();
    for keys in draw.used_keys.clone().chunks(KEYS_PER_TRANSACTION) {
        let writes = keys.iter().map(|key| json!([verb, key, draw.unique()])).collect::<Vec<_>>();
        let reads = keys.iter().map(|key| json!(["r", key, null])).collect::<Vec<_>>();
        transactions.extend([json!({"txn": writes}), json!({"txn": reads})]);
    }
    transactions
}

/// Returns a read, a write and a read of that. The writes of a user's model may depend on each other, so one of those
/// is repeated only if there is no read.
fn probe(workload: &dyn Workload, draw: &mut Draw) -> Vec<Value> {
    let ops = workload.final_ops(draw);
    let is_write = |op: &&Value| workload.access(op).0;
    let first = ops.iter().find(|op| !is_write(op)).or(ops.first());
    let others = [ops.iter().rfind(is_write), ops.last()];
    let others = others.into_iter().filter(|_| workload.kind().is_built_in());
    [first].into_iter().chain(others).flatten().cloned().collect()
}

/// What a successful operation has achieved.
pub(super) enum Achieved {
    Goal,
    /// It has got new values, and is repeated at once.
    Advance,
    /// It is repeated after a pause, and after these operations of [`Part::Supply`].
    Nothing {
        complaint: String,
        supply: Vec<usize>,
    },
}

/// The results of the repetitions of one operation.
#[derive(Default)]
pub(super) struct Pursuit {
    values: BTreeSet<u64>,
    /// The keys that owe a record, each with the value that the record must exceed.
    awaited: Option<BTreeMap<u64, u64>>,
    misses: u32,
}

impl Pursuit {
    /// Judges a result. The system has at most `values_max` values to deliver, and none above `last_value`.
    pub(super) fn judge(
        &mut self,
        goal: Goal,
        op: &Value,
        result: &Value,
        (values_max, last_value): (usize, u64),
    ) -> Achieved {
        let known = self.values.len();
        let (complaint, mut supply) = match goal {
            Goal::Grant if result.is_null() => ("the lock is never granted".to_owned(), Vec::new()),
            Goal::Delivery if result.is_null() => {
                ("the queue delivers nothing, although values are enqueued".to_owned(), vec![0])
            }
            Goal::Emptiness if !result.is_null() => {
                self.values.extend(result.as_u64());
                ("the queue never becomes empty".to_owned(), Vec::new())
            }
            Goal::Records => {
                // The check of the history reports any other result.
                let Ok(records) = Vec::<[u64; 3]>::deserialize(result) else {
                    return Achieved::Goal;
                };
                let keys = 0..op["poll"].as_array().map_or(0, Vec::len) as u64;
                let awaited =
                    self.awaited.get_or_insert_with(|| keys.map(|key| (key, last_value)).collect());
                for [key, _, value] in records {
                    self.values.insert(value);
                    if awaited.get(&key).is_some_and(|older| *older < value) {
                        awaited.remove(&key);
                    }
                }
                let Some(key) = awaited.keys().next() else { return Achieved::Goal };
                let complaint =
                    format!("the consumer gets no new record of key {key}, although some are sent");
                (complaint, awaited.keys().map(|key| *key as usize).collect())
            }
            _ => return Achieved::Goal,
        };
        if (known + 1..=values_max).contains(&self.values.len()) {
            return Achieved::Advance;
        }
        let (round, rest) = (self.misses / MISSES_PER_SUPPLY, self.misses % MISSES_PER_SUPPLY);
        if rest == 0 && (round + 1).is_power_of_two() {
            self.awaited.iter_mut().flatten().for_each(|(_, older)| *older = last_value);
        } else {
            supply.clear();
        }
        self.misses += 1;
        Achieved::Nothing { complaint, supply }
    }
}
