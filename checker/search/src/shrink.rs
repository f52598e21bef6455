//! Shrinks a non-linearizable history to a few operations that contradict each other.
//!
//! Shrinking **forgets** operations, which weakens the history: a read-only operation is dropped, and a
//! write loses its response and becomes indeterminate, so that it may take effect at any time after its
//! call, or never. A linearization stays valid when an operation is forgotten. So if the weakened history
//! is not linearizable, neither is the original, and the remaining operations prove it.
//!
//! First the history is trimmed at both ends. Operations after the contradiction are dropped. Operations
//! before it are dropped if the contradiction holds from every possible state at that time: operations
//! that had returned are part of that state, and operations in flight become indeterminate. Then, as in
//! delta debugging, halves, quarters and finally single operations are forgotten, until forgetting any
//! one more would make the history linearizable. If the step limit is reached first, the result may not
//! be minimal, and [`Core::smallest`] is false.

use super::search;
use crate::model::{Call, Limits, Model, Outcome, SearchResult, Stuck};

/// Operations that contradict each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Core {
    /// The indexes of the operations, in call order.
    pub ops: Vec<usize>,
    /// The longest valid prefix of these operations, as indexes into the whole history.
    pub stuck: Stuck,
    /// Whether the set is minimal: without any one of its operations, it would be linearizable.
    pub smallest: bool,
    /// Whether the operations contradict each other from every initial state.
    pub anywhere: bool,
}

/// Shrinks the non-linearizable history `calls` as far as `limits` allow.
///
/// The step limit covers all searches together. The memory limit applies to each search, including its
/// copy of the operations. `forget` strips the response from a write; if operations hold no response, it
/// returns the operation unchanged. `models` holds the model, optionally followed by one model for each
/// state that it can reach, which allows trimming the start of the history.
pub fn shrink<M: Model>(
    models: &[M],
    calls: &[Call<M::Op>],
    stuck: &Stuck,
    limits: &Limits,
    forget: impl Fn(&M::Op) -> M::Op,
) -> Core
where
    M::Op: Clone,
{
    let mut all: Vec<usize> = (0..calls.len()).collect();
    all.retain(|op| calls[*op].returned.is_some());
    all.sort_by_key(|op| (calls[*op].call, *op));
    let mut shrinking = Shrinking {
        models,
        calls,
        forget,
        left: limits.steps,
        memory_bytes: limits.memory_bytes,
        doubt: false,
        begin: 0,
        end: u64::MAX,
        stuck: stuck.clone(),
    };
    let mut kept = match &stuck.among {
        Some(among) => {
            let among: Vec<usize> = all.iter().copied().filter(|op| among.contains(op)).collect();
            if shrinking.contradict(&among) { among } else { all }
        }
        None => shrinking.near(&all, stuck).unwrap_or(all),
    };
    shrinking.cut(&mut kept);
    if models.len() > 1 {
        shrinking.begin(&mut kept);
    }
    let ended = fewest(&mut kept, |few| match shrinking.left {
        0 => None,
        _ => Some(!few.is_empty() && shrinking.contradict(few)),
    });
    let anywhere = shrinking.begin > 0;
    let smallest = ended && !shrinking.doubt;
    Core { ops: kept, stuck: shrinking.stuck, smallest, anywhere }
}

struct Shrinking<'a, M: Model, F> {
    models: &'a [M],
    calls: &'a [Call<M::Op>],
    forget: F,
    /// The remaining step budget.
    left: u64,
    /// Start time of the trimmed history. Operations that returned earlier are dropped, and those in flight
    /// become indeterminate.
    begin: u64,
    /// End time of the trimmed history. Later calls are dropped, and those in flight become indeterminate.
    end: u64,
    memory_bytes: usize,
    /// Whether a search was inconclusive since the last contradiction. If so, the result may not be minimal.
    doubt: bool,
    /// The failure report for the smallest contradiction found.
    stuck: Stuck,
}

impl<M: Model, F: Fn(&M::Op) -> M::Op> Shrinking<'_, M, F>
where
    M::Op: Clone,
{
    /// Returns whether the `kept` operations alone are contradictory. Returns false if the search is inconclusive.
    fn contradict(&mut self, kept: &[usize]) -> bool {
        let mut places = Vec::new();
        let mut few: Vec<Call<M::Op>> = Vec::new();
        let mut next = kept.iter().copied().collect::<std::collections::BTreeSet<usize>>();
        for (place, call) in self.calls.iter().enumerate() {
            if call.call > self.end {
                continue;
            }
            if call.returned.is_some_and(|at| at < self.begin) {
                continue;
            }
            let inside = call.call >= self.begin && call.returned.is_some_and(|at| at <= self.end);
            let known = next.remove(&place) && inside;
            if known {
                few.push(call.clone());
            } else if call.returned.is_some() && self.models[0].is_pure(&call.op) {
                continue;
            } else if call.returned.is_some() {
                let op = (self.forget)(&call.op);
                few.push(Call { op, call: call.call, returned: None });
            } else {
                few.push(call.clone());
            }
            places.push(place);
        }
        let most = 20_000 + 8 * few.len() as u64;
        let models = if self.begin > 0 { &self.models[1..] } else { &self.models[..1] };
        let mut last = Stuck::default();
        for model in models {
            let copied = few.len() * (size_of::<Call<M::Op>>() + size_of::<usize>());
            let memory_bytes = self.memory_bytes.saturating_sub(copied);
            let limits = Limits { steps: most.min(self.left), memory_bytes };
            let SearchResult { outcome, steps, .. } = search(model, &few, &limits);
            self.left = self.left.saturating_sub(steps + few.len() as u64);
            self.doubt |= matches!(outcome, Outcome::Unknown(_));
            let Outcome::Illegal(stuck) = outcome else { return false };
            last = stuck;
        }
        let stuck = last;
        self.doubt = false;
        let back = |op: usize| places[op];
        self.stuck = Stuck {
            order: stuck.order.into_iter().map(back).collect(),
            rejected: stuck.rejected.into_iter().map(|(op, why)| (back(op), why)).collect(),
            among: None,
        };
        true
    }

    /// Returns a short run of operations that ends where the search failed, if it is contradictory by
    /// itself. In a long history the contradiction is usually there, and a short run is quick to search.
    fn near(&mut self, all: &[usize], stuck: &Stuck) -> Option<Vec<usize>> {
        const SIZES: [usize; 4] = [32, 128, 512, 2_048];
        if self.models.len() < 2 {
            return None;
        }
        let ends = stuck.rejected.iter().filter_map(|(op, _)| self.calls[*op].returned);
        let end = ends.max()?;
        let until = all.partition_point(|op| self.calls[*op].call <= end);
        for size in SIZES.into_iter().filter(|size| *size < until) {
            let few = all[until - size..until].to_vec();
            (self.begin, self.end) = (self.calls[few[0]].call, end);
            if self.contradict(&few) {
                return Some(few);
            }
        }
        (self.begin, self.end) = (0, u64::MAX);
        None
    }

    /// Trims the end of the history, by binary search for the earliest time with a contradiction.
    fn cut(&mut self, kept: &mut Vec<usize>) {
        let mut ends: Vec<u64> = kept.iter().filter_map(|op| self.calls[*op].returned).collect();
        ends.sort_unstable();
        let (mut low, mut high) = (0, ends.len().saturating_sub(1));
        let mut best = self.end;
        while low < high && self.left > 0 {
            let middle = low.midpoint(high);
            self.end = ends[middle];
            if self.contradict(kept) {
                best = self.end;
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        self.end = best;
        kept.retain(|op| self.calls[*op].returned.is_some_and(|at| at <= best));
    }

    /// Trims the start of the history, by binary search for the latest time from which every initial state
    /// leads to a contradiction.
    fn begin(&mut self, kept: &mut Vec<usize>) {
        let mut begins: Vec<u64> = kept.iter().map(|op| self.calls[*op].call).collect();
        begins.sort_unstable();
        let (mut low, mut high) = (0, begins.len());
        let mut best = self.begin;
        while low < high && self.left > 0 {
            let middle = low.midpoint(high);
            self.begin = begins[middle];
            if self.begin > 0 && self.contradict(kept) {
                best = self.begin;
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        self.begin = best;
        kept.retain(|op| self.calls[*op].call >= best);
    }
}

/// Minimizes `kept` by removing halves, quarters and finally single elements, as long as `contradict`
/// holds. The oldest go first, since the contradiction is at the end. `contradict` returns `None` when its
/// budget is used up. Returns whether minimization completed.
pub fn fewest(kept: &mut Vec<usize>, mut contradict: impl FnMut(&[usize]) -> Option<bool>) -> bool {
    let mut size = kept.len().div_ceil(2);
    while !kept.is_empty() {
        let before = kept.len();
        let mut from = 0;
        while from < kept.len() {
            let mut fewer = kept.clone();
            fewer.drain(from..(from + size).min(kept.len()));
            match contradict(&fewer) {
                None => return false,
                Some(true) => *kept = fewer,
                Some(false) => from += size,
            }
        }
        if size <= 1 && before == kept.len() {
            return true;
        }
        size = size.div_ceil(2).min(kept.len().div_ceil(2)).max(1);
    }
    true
}
