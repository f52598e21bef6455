//! The backtracking search for a linearization.

mod attempts;
mod classes;
mod stuck;

pub(crate) use attempts::by_search;
pub use attempts::search;

use super::cache::{Cache, combine, scatter};
use super::list::{self, END, List};
use crate::model::{Call, Limits, Lookahead, Model, Outcome};
use classes::{Equal, equal};

/// Bytes per operation reserved for the model's lookahead or direct decision procedure.
const MODEL_BYTES_PER_OP: usize = 320;
/// Fixed overhead of a search, in bytes.
const FIXED: usize = 64 << 10;
/// Maximum cache size, in bytes.
const CACHE_MAX: usize = 32 << 20;
/// Once the path holds this many bytes, it stops keeping lists of more than [`KEPT_CANDIDATES`] untried candidates.
/// With thousands of concurrent operations, those lists would need quadratic memory.
const KEPT_BYTES: usize = 4 << 20;
const KEPT_CANDIDATES: usize = 64;

/// Returns the minimum memory needed to start a search, in bytes.
fn base_bytes<M: Model>(model: &M, calls: &[Call<M::Op>]) -> usize {
    // Doubled, because a vector may be half empty.
    let deepest = 2 * (size_of::<Linearized<M::State>>() + size_of::<usize>());
    let each = list::BYTES + deepest + MODEL_BYTES_PER_OP;
    calls.len() * each + model.lookahead_bytes(calls) + FIXED
}

/// Which candidate to try first: the one that returns first, or the one that was called first.
#[derive(Clone, Copy)]
enum Prefer {
    Return,
    Call,
}

/// The parameters that vary between searches of the same history.
struct Attempt {
    prefer: Prefer,
    /// The seed for hashing sets of operations.
    seed: u64,
}

struct Linearized<S> {
    entry: u32,
    /// The state before the operation.
    state: S,
    rest: Untried,
}

/// The candidates not tried yet; none for a read-only operation, which needs no alternatives.
enum Untried {
    Kept(Vec<u32>),
    /// Only their number. Backtracking computes the list again.
    Counted(usize),
}

struct Search<'a, M: Model> {
    model: &'a M,
    calls: &'a [Call<M::Op>],
    limits: Limits,
    prefer: Prefer,
    seed: u64,
    list: List,
    /// For each operation: whether it is linearized, and so removed from `list`.
    lifted: Vec<bool>,
    equal: Vec<Equal>,
    /// For each equivalence class: the last `round` in which it supplied a candidate, and that candidate's
    /// index.
    met: Vec<(u64, u32)>,
    round: u64,
    cache: Cache,
    pruned: bool,
    steps: u64,
    path: Vec<Linearized<M::State>>,
    furthest: Furthest<M::State>,
    lookahead: Option<Box<dyn Lookahead<M::State>>>,
    /// Memory use: the base cost, the cache, and the states on the current path.
    base_bytes: usize,
    cache_bytes: usize,
    path_bytes: usize,
    /// Whether the search exceeded the memory limit.
    out_of_memory: bool,
}

/// The longest valid prefix found so far. It is formatted only when the search ends.
struct Furthest<S> {
    order: Vec<usize>,
    /// The length of the prefix that `order` shares with the current path.
    shared: usize,
    state: Option<S>,
    /// The candidates after the prefix, each with the operation that it would make impossible, if any.
    next: Vec<(usize, Option<usize>)>,
}

/// Maximum number of rejected candidates to report.
const MAX_REJECTED: usize = 1_000;

/// Listing this many candidates costs about as much as a step.
const CANDIDATES_PER_STEP: u64 = 32;

impl<'a, M: Model> Search<'a, M> {
    fn new(
        model: &'a M,
        calls: &'a [Call<M::Op>],
        limits: &Limits,
        Attempt { prefer, seed }: Attempt,
    ) -> Self {
        let base_bytes = base_bytes(model, calls);
        let spare = limits.memory_bytes.saturating_sub(base_bytes);
        let cache = Cache::new((spare / 2).min(CACHE_MAX));
        let (equal, classes) = equal(model, calls);
        Search {
            model,
            calls,
            limits: *limits,
            prefer,
            seed,
            list: List::new(calls),
            lifted: vec![false; calls.len()],
            equal,
            met: vec![(0, 0); classes],
            round: 0,
            // The smallest table is already part of `base_bytes`.
            cache_bytes: cache.most_bytes().saturating_sub(FIXED / 2),
            cache,
            pruned: false,
            steps: 0,
            path: Vec::new(),
            furthest: Furthest { order: Vec::new(), shared: 0, state: None, next: Vec::new() },
            lookahead: model.lookahead(calls),
            base_bytes,
            path_bytes: 0,
            out_of_memory: false,
        }
    }

    fn run(&mut self) -> Outcome {
        let mut state = self.model.initial();
        let mut set = 0u128;
        let mut left = self.calls.iter().filter(|call| call.returned.is_some()).count();
        // The remaining candidates at this depth, with the best one last.
        let mut candidates: Option<Vec<u32>> = None;
        while left > 0 {
            self.out_of_memory =
                self.base_bytes + self.cache_bytes + self.path_bytes > self.limits.memory_bytes;
            if self.out_of_memory || self.steps > self.limits.steps {
                return Outcome::Unknown(self.stuck());
            }
            let mut rest = match candidates.take() {
                Some(rest) => rest,
                None => match self.legal_pure(&state) {
                    Some((entry, next)) => {
                        set ^= scatter(self.list.op(entry) as u64, self.seed);
                        left -= 1;
                        let state = std::mem::replace(&mut state, next);
                        self.linearize(Linearized {
                            entry,
                            state,
                            rest: Untried::Kept(Vec::new()),
                        });
                        continue;
                    }
                    None => self.candidates(),
                },
            };
            if let Some(entry) = rest.pop() {
                let op = self.list.op(entry);
                let larger = set ^ scatter(op as u64, self.seed);
                if let Some(next) = self.new_state(&state, op, larger) {
                    set = larger;
                    left -= usize::from(self.calls[op].returned.is_some());
                    let state = std::mem::replace(&mut state, next);
                    self.linearize(Linearized { entry, state, rest: self.stored(rest) });
                } else {
                    candidates = Some(rest);
                }
                continue;
            }
            self.record_furthest(&state);
            let Some(last) = self.take_back() else { return Outcome::Illegal(self.stuck()) };
            let op = self.list.op(last.entry);
            set ^= scatter(op as u64, self.seed);
            left += usize::from(self.calls[op].returned.is_some());
            state = last.state;
            candidates = Some(self.restored(last.rest));
        }
        Outcome::Linearizable(self.path.iter().map(|done| self.list.op(done.entry)).collect())
    }

    fn stored(&self, rest: Vec<u32>) -> Untried {
        if self.path_bytes > KEPT_BYTES && rest.capacity() > KEPT_CANDIDATES {
            Untried::Counted(rest.len())
        } else {
            Untried::Kept(rest)
        }
    }

    /// Returns the untried candidates of the operation that was just taken back.
    fn restored(&mut self, rest: Untried) -> Vec<u32> {
        match rest {
            Untried::Kept(rest) => rest,
            Untried::Counted(count) => {
                let mut all = self.candidates();
                all.truncate(count);
                all
            }
        }
    }

    fn linearize(&mut self, done: Linearized<M::State>) {
        self.list.lift(done.entry);
        self.lifted[self.list.op(done.entry)] = true;
        if let Some(lookahead) = &mut self.lookahead {
            lookahead.linearize(self.list.op(done.entry));
        }
        self.path_bytes += self.bytes(&done);
        self.path.push(done);
    }

    fn take_back(&mut self) -> Option<Linearized<M::State>> {
        let last = self.path.pop()?;
        self.furthest.shared = self.furthest.shared.min(self.path.len());
        self.path_bytes -= self.bytes(&last);
        if let Some(lookahead) = &mut self.lookahead {
            lookahead.take_back(self.list.op(last.entry));
        }
        self.list.unlift(last.entry);
        self.lifted[self.list.op(last.entry)] = false;
        Some(last)
    }

    /// Returns the heap size of an entry of `path`, including unused vector capacity.
    fn bytes(&self, done: &Linearized<M::State>) -> usize {
        let kept = if let Untried::Kept(rest) = &done.rest { rest.capacity() } else { 0 };
        self.model.heap_bytes(&done.state) + kept * size_of::<u32>()
    }

    /// Returns the state after `op`, unless the step is illegal, is pruned, or repeats a search state already visited.
    fn new_state(&mut self, state: &M::State, op: usize, set: u128) -> Option<M::State> {
        let next = self.step(state, op)?;
        let lookahead = self.lookahead.as_mut();
        if lookahead.is_some_and(|lookahead| lookahead.impossible_after(state, &next, op).is_some())
        {
            return None;
        }
        let digest = self.model.digest(&next);
        let ended = self.calls[op].returned.is_some();
        if !ended && digest == self.model.digest(state) {
            return None; // an indeterminate operation that changes nothing can be omitted
        }
        if !ended && self.model.is_overwritten() && !self.is_needed(state, &next, op) {
            return None;
        }
        let new = self.cache.insert(combine(set, digest));
        self.pruned |= !new;
        new.then_some(next)
    }

    /// Returns whether some candidate is legal right after the indeterminate operation `op`, but not without it.
    ///
    /// Suppose the next operation is legal without the indeterminate operation too. Either the next
    /// operation leads to the same state in both cases, so the indeterminate operation may be
    /// dropped. Or the next operation changes neither state, so the two may be swapped. An
    /// indeterminate operation at the end of an order may be dropped as well. So if an order
    /// exists, there is an order in which every indeterminate operation makes its successor legal.
    fn is_needed(&mut self, before: &M::State, after: &M::State, op: usize) -> bool {
        let mut next = self.list.first();
        while let Some(entry) = next {
            next = self.list.next(entry);
            let other = self.list.op(entry);
            if other != op
                && self.step(after, other).is_some()
                && self.step(before, other).is_none()
            {
                return true;
            }
        }
        false
    }

    /// Returns the candidates, with the best one last. Among operations with the same effect, only b, the
    /// one that returns first, is a candidate.
    ///
    /// A valid order that starts with an equivalent operation a stays valid if a and b are swapped (or, if
    /// b is indeterminate and not in the order, if b replaces a). The responses stay correct, since a and b
    /// are legal in the same states and lead to the same state. Real-time order holds: b may come now, and
    /// any operation called after a returned was also called after b returned, so a may come as late as b
    /// did. An operation that needs an indeterminate predecessor can use either.
    fn candidates(&mut self) -> Vec<u32> {
        let mut all: Vec<u32> = Vec::new();
        self.round += 1;
        let mut next = self.list.first();
        while let Some(entry) = next {
            next = self.list.next(entry);
            let op = self.list.op(entry);
            let Equal { class, twin } = self.equal[op];
            if twin != END && !self.lifted[twin as usize] {
                continue;
            }
            let Some(met) = self.met.get_mut(class as usize) else {
                all.push(entry);
                continue;
            };
            if met.0 != self.round {
                *met = (self.round, all.len() as u32);
                all.push(entry);
                continue;
            }
            let other = &mut all[met.1 as usize];
            if self.list.back(*other) > self.list.back(entry) {
                *other = entry;
            }
        }
        // A queue's drain is thousands of concurrent calls, and listing them then takes most of the time.
        self.steps += all.len() as u64 / CANDIDATES_PER_STEP;
        // Entry indexes are in time order, so they can serve as timestamps.
        let key = |entry: &u32| {
            let hint = self.model.order_hint(&self.calls[self.list.op(*entry)].op);
            let time = match self.prefer {
                Prefer::Return => self.list.back(*entry),
                Prefer::Call => *entry,
            };
            std::cmp::Reverse((hint.unwrap_or(u64::MAX), time))
        };
        all.sort_unstable_by_key(key);
        all
    }

    fn step(&mut self, state: &M::State, op: usize) -> Option<M::State> {
        self.steps += 1;
        self.model.step(state, &self.calls[op].op).ok()
    }

    /// Returns a completed read-only candidate that is legal in `state`, and the state after it.
    fn legal_pure(&mut self, state: &M::State) -> Option<(u32, M::State)> {
        let mut next = self.list.first();
        while let Some(entry) = next {
            let op = self.list.op(entry);
            if self.list.back(entry) != END
                && self.model.is_pure(&self.calls[op].op)
                && let Some(state) = self.step(state, op)
            {
                return Some((entry, state));
            }
            next = self.list.next(entry);
        }
        None
    }

    /// Records the current path if it is the longest dead end so far.
    fn record_furthest(&mut self, state: &M::State) {
        let (depth, furthest) = (self.path.len(), &mut self.furthest);
        if depth < furthest.order.len() || depth == furthest.order.len() && depth > 0 {
            return;
        }
        furthest.order.truncate(furthest.shared);
        let more = self.path[furthest.order.len()..].iter();
        furthest.order.extend(more.map(|done| self.list.op(done.entry)));
        furthest.shared = depth;
        furthest.state = Some(state.clone());
        furthest.next.clear();
        let mut next = self.list.first();
        while let Some(entry) = next.filter(|_| self.furthest.next.len() < MAX_REJECTED) {
            next = self.list.next(entry);
            let op = self.list.op(entry);
            let impossible = self.lookahead.as_mut().and_then(|lookahead| {
                let after = self.model.step(state, &self.calls[op].op).ok()?;
                lookahead.impossible_after(state, &after, op)
            });
            self.furthest.next.push((op, impossible));
        }
    }
}
