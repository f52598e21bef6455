//! The public types of the search: the sequential model, calls, limits and outcome.

use std::fmt::Display;

/// A sequential object that operations are applied to.
pub trait Model {
    /// An operation together with its recorded response.
    type Op;
    /// The state that operations are applied to.
    type State: Clone;
    /// Why the model's response differs from the recorded one. A search creates many mismatches and
    /// formats only a few, so constructing one should be cheap.
    type Mismatch: Display;

    /// Returns the state before the first operation.
    fn initial(&self) -> Self::State;

    /// Applies `op` and returns the new state. Fails if the model's response differs from the recorded one.
    fn step(&self, state: &Self::State, op: &Self::Op) -> Result<Self::State, Self::Mismatch>;

    /// Returns a digest of `state`. States that behave differently must have different digests.
    fn digest(&self, state: &Self::State) -> u128;

    /// Returns the heap size of `state` in bytes. The search holds one state per linearized operation.
    fn heap_bytes(&self, state: &Self::State) -> usize {
        let _ = state;
        0
    }

    /// Returns whether `op`, given its recorded response, leaves every state in which it is legal unchanged.
    fn is_pure(&self, op: &Self::Op) -> bool {
        let _ = op;
        false
    }

    /// Returns the likely position of `op` in the order, if its response reveals it. The search tries low
    /// hints first.
    fn order_hint(&self, op: &Self::Op) -> Option<u64> {
        let _ = op;
        None
    }

    /// Returns a key that identifies the effect of `op`. Operations with equal keys must be legal in the
    /// same states and lead to the same states, because the search tries only one of them.
    fn effect(&self, op: &Self::Op) -> Option<[u64; 3]> {
        let _ = op;
        None
    }

    /// Returns whether every operation either overwrites the whole state or leaves it unchanged. That is,
    /// from any two states in which it is legal, it leads to the same state or changes neither. This holds
    /// for a register, but not for a string with appends.
    fn is_overwritten(&self) -> bool {
        false
    }

    /// Returns a [`Lookahead`] for `calls`, if the model has one.
    fn lookahead(&self, calls: &[Call<Self::Op>]) -> Option<Box<dyn Lookahead<Self::State>>> {
        let _ = calls;
        None
    }

    /// Returns an upper bound on the lookahead's memory, beyond the 320 bytes per operation that the search reserves.
    fn lookahead_bytes(&self, calls: &[Call<Self::Op>]) -> usize {
        let _ = calls;
        0
    }

    /// Decides the history without a search, if the model can.
    fn directly(&self, calls: &[Call<Self::Op>]) -> Option<Outcome> {
        let _ = calls;
        None
    }
}

/// Detects dead ends early. Operations are identified by their index in the list of calls. Initially
/// no operation is linearized.
pub trait Lookahead<State> {
    /// Records that `op` was linearized.
    fn linearize(&mut self, op: usize);

    /// Records that the search undid `op`, the most recently linearized operation.
    fn take_back(&mut self, op: usize);

    /// Returns a remaining operation that can never become legal once `op` has changed the state from
    /// `before` to `after`, which makes that step a dead end. The returned operation must be illegal in
    /// `after`.
    fn impossible_after(&mut self, before: &State, after: &State, op: usize) -> Option<usize>;
}

/// An operation with its call and return times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call<Op> {
    /// The operation.
    pub op: Op,
    /// The call time.
    pub call: u64,
    /// The return time, or `None` if the outcome is unknown.
    pub returned: Option<u64>,
}

/// Resource limits for a search.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of model steps.
    pub steps: u64,
    /// Memory limit for all data structures of the search. The cache uses at most 32 MiB of it.
    pub memory_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { steps: 50_000_000, memory_bytes: 1 << 30 }
    }
}

/// The outcome of a search and its cost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchResult {
    /// The outcome.
    pub outcome: Outcome,
    /// The number of model steps taken.
    pub steps: u64,
    /// A lower bound on the bytes needed, if the outcome is unknown because of the memory limit.
    pub memory: Option<usize>,
}

/// Whether the history is linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The history is linearizable. Holds the operations' indexes in linearization order. Indeterminate
    /// operations that need not have taken effect may be omitted.
    Linearizable(Vec<usize>),
    /// The history is not linearizable.
    Illegal(Stuck),
    /// The search reached a limit before it could decide.
    Unknown(Stuck),
}

/// The longest valid prefix that a failed search found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stuck {
    /// The indexes of the operations in the prefix, in order.
    pub order: Vec<usize>,
    /// The operations that could come next, and why the model rejects each.
    pub rejected: Vec<(usize, String)>,
    /// The conflicting operations, if the model found them without a search. `order` and `rejected` then
    /// cover only these operations.
    pub among: Option<Vec<usize>>,
}
