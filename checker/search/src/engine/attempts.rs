//! Runs the search repeatedly with different heuristics and growing step limits.

use super::{Attempt, Prefer, Search, base_bytes};
use crate::model::{Call, Limits, Model, Outcome, SearchResult, Stuck};

/// Decides whether a history is linearizable: directly if the model can, else by search.
pub fn search<M: Model>(model: &M, calls: &[Call<M::Op>], limits: &Limits) -> SearchResult {
    let needed = base_bytes(model, calls);
    if needed > limits.memory_bytes {
        let outcome = Outcome::Unknown(Stuck::default());
        return SearchResult { outcome, steps: 0, memory: Some(needed) };
    }
    match model.directly(calls) {
        Some(outcome) => SearchResult { outcome, steps: calls.len() as u64, memory: None },
        None => by_search(model, calls, limits),
    }
}

/// Alternates between two candidate orderings with growing step limits. The ordering can make the
/// difference between milliseconds and hours, and neither is best for every history.
pub(crate) fn by_search<M: Model>(
    model: &M,
    calls: &[Call<M::Op>],
    limits: &Limits,
) -> SearchResult {
    const FIRST_BUDGET: u64 = 100_000;
    let mut spent = 0;
    let mut budget = FIRST_BUDGET.min(limits.steps);
    let mut furthest = Stuck::default();
    let mut memory = None;
    let mut open = vec![Prefer::Return, Prefer::Call];
    loop {
        let mut decided = None;
        open.retain(|prefer| {
            let left = limits.steps.saturating_sub(spent);
            if decided.is_some() || left == 0 {
                return true;
            }
            let limits = Limits { steps: budget.min(left), ..*limits };
            let found = decide(model, calls, &limits, *prefer);
            spent += found.steps;
            match found.outcome {
                Outcome::Unknown(stuck) => {
                    if stuck.order.len() >= furthest.order.len() {
                        furthest = stuck;
                    }
                }
                outcome => decided = Some(outcome),
            }
            // More steps do not help a search that ran out of memory.
            memory = memory.max(found.memory);
            found.memory.is_none()
        });
        if let Some(outcome) = decided {
            return SearchResult { outcome, steps: spent, memory: None };
        }
        if open.is_empty() || spent >= limits.steps {
            let memory = memory.filter(|_| open.is_empty());
            return SearchResult { outcome: Outcome::Unknown(furthest), steps: spent, memory };
        }
        budget = budget.saturating_mul(8);
    }
}

fn decide<M: Model>(
    model: &M,
    calls: &[Call<M::Op>],
    limits: &Limits,
    prefer: Prefer,
) -> SearchResult {
    let one = |seed, limits: &Limits| {
        let mut search = Search::new(model, calls, limits, Attempt { prefer, seed });
        let outcome = search.run();
        let memory = search
            .out_of_memory
            .then(|| search.base_bytes + search.cache_bytes + search.path_bytes);
        (SearchResult { outcome, steps: search.steps, memory }, search.pruned)
    };
    let (first, pruned) = one(0, limits);
    if !pruned || !matches!(first.outcome, Outcome::Illegal(_)) {
        return first;
    }
    // A 128-bit hash collision in the cache could prune a valid order. That is extremely unlikely, but
    // confirm a violation with a second search that uses a different seed.
    let (second, _) = one(0x6a09_e667_f3bc_c908, limits);
    let steps = first.steps + second.steps;
    match second.outcome {
        Outcome::Unknown(_) => SearchResult { steps, ..first },
        _ => SearchResult { steps, ..second },
    }
}
