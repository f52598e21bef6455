//! The model of a grow-only set, which is checked without a search.
//!
//! In a linearizable history, each read returns a superset of the previous read. That determines the order: each read
//! comes right after the adds of the elements that it is the first to contain. The history is linearizable if and only
//! if this order agrees with real time.

use std::collections::BTreeMap;
use std::sync::Arc;

use mettle_checker::anomaly::{
    GARBAGE_READ, LOST_WRITE, REORDERED_WRITES, SPLIT_BRAIN, STALE_READ,
};
use mettle_checker::display::{abridged, who};
use mettle_checker::history::Outcome;
use mettle_checker::{LINEARIZABILITY, Verdict};
use mettle_search::Call;

use super::Keyed;
use super::pairs::{Pair, Refusal, SHOWN};
use super::search::{Contradiction, Effort, Rows, broken};
use super::values::Values;

#[derive(Clone, Debug)]
pub(crate) enum SetOp {
    Add(u64),
    Read {
        /// The elements that it returned, sorted and deduplicated.
        elements: Arc<[u64]>,
        /// An element that it returned more than once, as EDN.
        duplicate: Option<Arc<str>>,
    },
}

pub(super) fn convert(pairs: &[Pair<'_>], values: &mut Values) -> Result<Keyed<SetOp>, Refusal> {
    let mut all = Vec::new();
    for pair in pairs {
        match (pair.name(), pair.outcome()) {
            ("add", Outcome::Ok | Outcome::Unknown) => {
                all.push(pair.keyed(SetOp::Add(values.number(pair.argument()))));
            }
            (_, Outcome::Ok) => {
                let remedy = "a read returns a set or a vector; counters are not supported";
                let read = pair
                    .output
                    .elements()
                    .ok_or_else(|| pair.refuse("returned no collection", remedy))?;
                let mut read: Vec<u64> =
                    read.iter().map(|element| values.number(element)).collect();
                read.sort_unstable();
                let duplicate = read.windows(2).find(|both| both[0] == both[1]);
                let duplicate = duplicate.map(|both| values.name(both[0]).into());
                read.dedup();
                all.push(pair.keyed(SetOp::Read { elements: read.into(), duplicate }));
            }
            _ => {}
        }
    }
    Ok(all)
}

pub(super) fn check(calls: &[Call<SetOp>], rows: Rows<'_>, _: Effort) -> (Verdict, u64) {
    let verdict = match order(calls).and_then(|order| in_real_time(calls, &order)) {
        Ok(()) if calls.iter().all(|call| matches!(call.op, SetOp::Add(_))) => {
            let reason = "no read of the set succeeded, so a lost element would not show; end the test with a read";
            Verdict::unknown(LINEARIZABILITY, reason.to_owned(), vec![rows(0).id])
        }
        Ok(()) => duplicate(calls, rows).unwrap_or(Verdict::Legal),
        Err(found) => broken(&found, rows, false),
    };
    (verdict, calls.len() as u64)
}

/// Returns the violation of the first read that returned an element more than once.
fn duplicate(calls: &[Call<SetOp>], rows: Rows<'_>) -> Option<Verdict> {
    calls.iter().enumerate().find_map(|(op, call)| {
        let SetOp::Read { duplicate: Some(element), .. } = &call.op else { return None };
        let (read, element) = (rows(op), abridged(element, SHOWN));
        let (ask, who) = (read.ask, who(read.process));
        let reason = format!("{ask} by {who} returned {element} more than once");
        Some(Verdict::anomaly(LINEARIZABILITY, "duplicate element", reason, vec![read.id]))
    })
}

/// One entry of the order: a read, or the first add of an element. If the element was added several times, the first
/// add took effect between the earliest call and the earliest return of those adds.
#[derive(Clone, Copy)]
struct Step {
    /// The position in the order. Steps with equal ranks may come in any order.
    rank: usize,
    called: usize,
    returned: Option<usize>,
    /// For an add: the first read that contains its element.
    shown_by: Option<usize>,
}

/// Derives the order of the reads and adds, and returns the steps sorted by rank.
fn order(calls: &[Call<SetOp>]) -> Result<Vec<Step>, Contradiction> {
    let mut adds: BTreeMap<u64, Step> = BTreeMap::new();
    let mut reads: Vec<(&[u64], usize)> = Vec::new();
    for (op, call) in calls.iter().enumerate() {
        match &call.op {
            SetOp::Read { elements, .. } => reads.push((elements, op)),
            SetOp::Add(element) => {
                let first = Step { rank: usize::MAX, called: op, returned: None, shown_by: None };
                let add = adds.entry(*element).or_insert(first);
                let returned = add.returned.into_iter().chain(call.returned.map(|_| op));
                add.returned = returned.min_by_key(|op| calls[*op].returned);
            }
        }
    }
    reads.sort_by_key(|(read, op)| (read.len(), *op));
    let mut steps = Vec::new();
    let mut smaller: (&[u64], usize) = (&[], 0);
    for (read, op) in reads {
        if smaller.0.iter().any(|element| read.binary_search(element).is_err()) {
            return Err(diverged(calls, smaller.1, op));
        }
        for element in read.iter().filter(|element| smaller.0.binary_search(element).is_err()) {
            let add = adds
                .get_mut(element)
                .ok_or(Contradiction { anomaly: GARBAGE_READ, ops: vec![op] })?;
            (add.rank, add.shown_by) = (2 * read.len(), Some(op));
        }
        steps.push(Step {
            rank: 2 * read.len() + 1,
            called: op,
            returned: Some(op),
            shown_by: None,
        });
        smaller = (read, op);
    }
    steps.extend(adds.into_values());
    steps.sort_by_key(|step| step.rank);
    Ok(steps)
}

/// Builds the contradiction for two reads where neither result is a subset of the other.
fn diverged(calls: &[Call<SetOp>], one: usize, other: usize) -> Contradiction {
    let is_sequential = calls[one.min(other)].returned < Some(calls[one.max(other)].call);
    Contradiction {
        anomaly: if is_sequential { LOST_WRITE } else { SPLIT_BRAIN },
        ops: vec![one, other],
    }
}

/// Checks that no step returned before a step with a lower rank was called.
fn in_real_time(calls: &[Call<SetOp>], order: &[Step]) -> Result<(), Contradiction> {
    let mut called_last: Option<&Step> = None;
    for same in order.chunk_by(|one, next| one.rank == next.rank) {
        for step in same {
            let (Some(late), Some(early)) = (called_last, step.returned) else { continue };
            if calls[early].returned >= Some(calls[late.called].call) {
                continue;
            }
            let (anomaly, ops) = match (late.shown_by, &calls[early].op) {
                (Some(_), SetOp::Read { .. }) => (GARBAGE_READ, vec![early]),
                (Some(read), SetOp::Add(_)) => (REORDERED_WRITES, vec![early, late.called, read]),
                (None, SetOp::Add(_)) if step.shown_by.is_none() => {
                    (LOST_WRITE, vec![early, late.called])
                }
                (None, _) => (STALE_READ, vec![early, late.called]),
            };
            return Err(Contradiction { anomaly, ops });
        }
        called_last = same.iter().chain(called_last).max_by_key(|step| calls[step.called].call);
    }
    Ok(())
}
