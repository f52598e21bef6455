//! The model of a first-in, first-out queue.
//!
//! A value that is enqueued once and dequeued at most once leaves the queue within a known time interval. These
//! intervals reveal most violations without a search, and let the search reject a wrong enqueue order early.

mod contents;

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::anomaly::{GARBAGE_READ, LOST_WRITE, NOT_LINEARIZABLE};
use mettle_checker::history::Outcome;
use mettle_search::{Call, Lookahead, Model};

use super::Keyed;
use super::pairs::{Pair, Refusal};
use super::search::{Contradiction, Explained};
use super::values::{NIL, Values};
use contents::Contents;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueueOp {
    Enqueue(u64),
    /// A dequeue and its result; `None` if the queue was empty.
    Dequeue(Option<u64>),
    /// A dequeue with an unknown result.
    Take,
}

/// Maximum number of drains with an unknown outcome. Each is expanded into one possible dequeue per enqueue.
const LOST_DRAINS_MAX: usize = 64;

/// Converts a log to queue operations. A drain becomes concurrent dequeues: one per element, and one of an empty queue.
pub(super) fn convert(pairs: &[Pair<'_>], values: &mut Values) -> Result<Keyed<QueueOp>, Refusal> {
    let enqueues = pairs.iter().filter(|pair| pair.name() == "enqueue").count();
    let (mut all, mut lost_drains) = (Vec::new(), 0);
    for pair in pairs {
        match (pair.name(), pair.outcome()) {
            (_, Outcome::Fail) => {}
            ("enqueue", _) => match values.number(pair.argument()) {
                NIL => {
                    return Err(pair.refuse(
                        "enqueues nil",
                        "nil is the result of a dequeue from an empty queue",
                    ));
                }
                value => all.push(pair.keyed(QueueOp::Enqueue(value))),
            },
            ("dequeue", Outcome::Ok) => {
                let value = Some(values.number(pair.output)).filter(|value| *value != NIL);
                all.push(pair.keyed(QueueOp::Dequeue(value)));
            }
            ("dequeue", Outcome::Unknown) => all.push(pair.keyed(QueueOp::Take)),
            (_, Outcome::Ok) => {
                let drained = pair.output.elements();
                let drained = drained.ok_or_else(|| {
                    pair.refuse("returned no collection", "a drain returns a vector")
                })?;
                all.extend(
                    drained.iter().map(|it| pair.keyed(QueueOp::Dequeue(Some(values.number(it))))),
                );
                all.push(pair.keyed(QueueOp::Dequeue(None)));
            }
            (_, Outcome::Unknown) if lost_drains == LOST_DRAINS_MAX => {
                let cause = format!("follows {LOST_DRAINS_MAX} other drains of unknown outcome");
                return Err(pair.refuse(&cause, "record a shorter test"));
            }
            (_, Outcome::Unknown) => {
                lost_drains += 1;
                all.extend((0..enqueues).map(|_| pair.keyed(QueueOp::Take)));
            }
        }
    }
    Ok(all)
}

/// The queue model.
pub(super) struct Queue;

impl Model for Queue {
    type Op = QueueOp;
    type State = Contents;
    type Mismatch = &'static str;

    fn initial(&self) -> Self::State {
        Contents::default()
    }

    fn step(&self, state: &Self::State, op: &QueueOp) -> Result<Self::State, &'static str> {
        match *op {
            QueueOp::Enqueue(value) => Ok(state.pushed(value)),
            QueueOp::Dequeue(result) => state.dequeued(result).ok_or("another head"),
            QueueOp::Take => Ok(state.popped()),
        }
    }

    fn digest(&self, state: &Self::State) -> u128 {
        state.digest()
    }

    fn heap_bytes(&self, _: &Self::State) -> usize {
        Contents::STEP_BYTES
    }

    fn is_pure(&self, op: &QueueOp) -> bool {
        *op == QueueOp::Dequeue(None)
    }

    fn order_hint(&self, op: &QueueOp) -> Option<u64> {
        // Try dequeues first: keeping the queue short leaves fewer orders to explore.
        matches!(op, QueueOp::Dequeue(_)).then_some(0)
    }

    fn effect(&self, op: &QueueOp) -> Option<[u64; 3]> {
        match *op {
            QueueOp::Enqueue(value) => Some([0, 0, value]),
            QueueOp::Dequeue(result) => Some([1, 0, result?]),
            QueueOp::Take => Some([2, 0, 0]),
        }
    }

    fn lookahead(&self, calls: &[Call<QueueOp>]) -> Option<Box<dyn Lookahead<Self::State>>> {
        let stays = stays(calls);
        let waiting = stays.iter().filter_map(|(op, stay)| Some((stay.dequeue?.0, *op))).collect();
        Some(Box::new(Departures { stays, waiting }))
    }
}

/// Bounds on when a value that was enqueued only once leaves the queue.
#[derive(Clone, Copy)]
struct Stay {
    /// The earliest time at which the value can leave.
    until: u64,
    /// The return time and index of the value's dequeue, if it has one.
    dequeue: Option<(u64, usize)>,
}

/// Returns the indexes of each value's enqueues and dequeues.
fn by_value(calls: &[Call<QueueOp>]) -> BTreeMap<u64, (Vec<usize>, Vec<usize>)> {
    let mut values: BTreeMap<u64, (Vec<usize>, Vec<usize>)> = BTreeMap::new();
    for (op, call) in calls.iter().enumerate() {
        match call.op {
            QueueOp::Enqueue(value) => values.entry(value).or_default().0.push(op),
            QueueOp::Dequeue(Some(value)) => values.entry(value).or_default().1.push(op),
            QueueOp::Dequeue(None) | QueueOp::Take => {}
        }
    }
    values
}

/// Returns the [`Stay`] of each value that is enqueued once and dequeued at most once, keyed by enqueue index.
fn stays(calls: &[Call<QueueOp>]) -> BTreeMap<usize, Stay> {
    let takes = calls.iter().filter(|call| call.op == QueueOp::Take);
    let first_take = takes.map(|call| call.call).min().unwrap_or(u64::MAX);
    let stay = |(enqueues, dequeues): (Vec<usize>, Vec<usize>)| match (&enqueues[..], &dequeues[..])
    {
        ([op], []) => Some((*op, Stay { until: first_take, dequeue: None })),
        ([op], [out]) => Some((
            *op,
            Stay { until: calls[*out].call, dequeue: Some((calls[*out].returned?, *out)) },
        )),
        _ => None,
    };
    by_value(calls).into_values().filter_map(stay).collect()
}

/// Lookahead that rejects enqueuing a value ahead of another that must leave the queue earlier.
struct Departures {
    stays: BTreeMap<usize, Stay>,
    /// The enqueues not yet linearized, as (return time of the matching dequeue, enqueue index).
    waiting: BTreeSet<(u64, usize)>,
}

impl Departures {
    fn entry(&self, op: usize) -> Option<(u64, usize)> {
        Some((self.stays.get(&op)?.dequeue?.0, op))
    }
}

impl Lookahead<Contents> for Departures {
    fn linearize(&mut self, op: usize) {
        if let Some(entry) = self.entry(op) {
            self.waiting.remove(&entry);
        }
    }

    fn take_back(&mut self, op: usize) {
        self.waiting.extend(self.entry(op));
    }

    fn impossible_after(&mut self, _: &Contents, _: &Contents, op: usize) -> Option<usize> {
        let (_, other) = self.waiting.iter().find(|(_, other)| *other != op)?;
        let (left_by, dequeue) = self.stays[other].dequeue?;
        (left_by < self.stays.get(&op)?.until).then_some(dequeue)
    }
}

impl Explained for Queue {
    fn starts(&self, _: &[Call<QueueOp>]) -> Vec<Queue> {
        vec![Queue]
    }

    fn forget(op: &QueueOp) -> QueueOp {
        if let QueueOp::Dequeue(_) = op { QueueOp::Take } else { op.clone() }
    }

    fn evident(&self, calls: &[Call<QueueOp>]) -> Option<Contradiction> {
        for (enqueues, dequeues) in by_value(calls).into_values() {
            let is_early = |op: &&usize| {
                enqueues.first().is_none_or(|it| calls[**op].returned < Some(calls[*it].call))
            };
            if let Some(op) = dequeues.iter().find(is_early) {
                return Some(Contradiction { anomaly: GARBAGE_READ, ops: vec![*op] });
            }
            if dequeues.len() > enqueues.len() {
                return Some(Contradiction {
                    anomaly: "duplicate dequeue",
                    ops: [enqueues, dequeues].concat(),
                });
            }
        }
        overtaken(calls)
    }

    fn anomaly(&self, _: &[Call<QueueOp>], _: &[usize]) -> &'static str {
        NOT_LINEARIZABLE
    }
}

/// Finds a value that must still have been queued when a later value was dequeued or the queue was reported empty.
fn overtaken(calls: &[Call<QueueOp>]) -> Option<Contradiction> {
    let stays = stays(calls);
    let mut entered: Vec<(u64, usize)> =
        stays.keys().filter_map(|op| Some((calls[*op].returned?, *op))).collect();
    entered.sort_unstable();
    let mut entered = entered.into_iter().peekable();
    let mut longest: Option<usize> = None;
    for (op, call) in calls.iter().enumerate() {
        while let Some((_, earlier)) = entered.next_if(|(at, _)| *at < call.call) {
            longest = longest.into_iter().chain([earlier]).max_by_key(|it| stays[it].until);
        }
        let passes = match call.op {
            QueueOp::Dequeue(None) => call.returned.map(|at| (at, op)),
            _ => stays.get(&op).and_then(|stay| stay.dequeue),
        };
        let (Some(first), Some((at, passing))) = (longest, passes) else { continue };
        if at < stays[&first].until {
            let own = stays[&first].dequeue.map(|(_, dequeue)| dequeue);
            let ops: BTreeSet<usize> = [first, op, passing].into_iter().chain(own).collect();
            let anomaly = if own.is_some() { "reordered dequeue" } else { LOST_WRITE };
            return Some(Contradiction { anomaly, ops: ops.into_iter().collect() });
        }
    }
    None
}
