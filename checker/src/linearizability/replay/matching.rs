//! Assigns writes to holes (unclaimed revisions) by bipartite matching, when the effect of each is known.
//!
//! Many different requests can have the same effect: a single-key delete, a range delete that covers
//! only that key, or a transaction. If watchers saw every change, the store is known at each revision
//! and only the writers are unknown. When an early hole takes a write that a later hole needs,
//! backtracking tries every permutation of writers, whereas matching takes polynomial time.
//!
//! The **survey** replays the revisions once, up to the first hole without evidence. At each hole it
//! tries every candidate, used or not. The candidates whose changes agree with the evidence are the
//! hole's **eligible** writers. An augmenting path then assigns one of them to the hole.
//!
//! * The matching only tells the search which candidate to try first. The search still verifies the
//!   order and drops no candidate.
//! * The survey is **exact** as long as all eligible writers of each hole make the same changes. By
//!   induction over the revisions, every valid order then has the same store as the survey, and assigns
//!   each hole a distinct eligible writer. So no order exists if an acknowledged write contradicts that
//!   store, or if a hole has no augmenting path (Berge's lemma). That revision is a **dead end**.
//!
//! The survey ignores reservations, and keeps a lease alive unless every eligible writer ends it. Both
//! only admit more orders, so a dead end remains valid.

use std::collections::{BTreeMap, VecDeque};

use super::Replay;
use super::work::VISITS_PER_STEP;
use crate::linearizability::follow_support::writers::Effect;

/// The result of matching writes to unclaimed revisions.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// For each unclaimed revision: the write to try first.
    pub(super) writers: BTreeMap<i64, u32>,
    /// A revision at which every order fails, if the matching proved one.
    pub(super) dead_end: Option<i64>,
}

/// A bipartite matching between unclaimed revisions and indeterminate writes, both by index.
#[derive(Default)]
struct Matching {
    /// Each unclaimed revision with its eligible writes, most preferred first.
    holes: Vec<(i64, Vec<u32>)>,
    /// For each matched write: its index in `holes`.
    hole_of: BTreeMap<u32, usize>,
    bytes: u64,
}

impl Matching {
    /// Adds a revision and matches it, reassigning earlier revisions if necessary. Returns false if there
    /// is no augmenting path.
    fn add(&mut self, revision: i64, able: Vec<u32>, steps: &mut u64) -> bool {
        const FIXED: usize = 128;
        self.bytes += (FIXED + able.capacity() * size_of::<u32>()) as u64;
        let new = self.holes.len();
        self.holes.push((revision, able));
        // For each revision that the BFS reached: its current write, and the revision that wants that write.
        let mut wanted: BTreeMap<usize, (u32, usize)> = BTreeMap::new();
        let mut open = VecDeque::from([new]);
        while let Some(hole) = open.pop_front() {
            let able = &self.holes[hole].1;
            *steps += 1 + able.len() as u64 / VISITS_PER_STEP;
            if let Some(free) = able.iter().find(|number| !self.hole_of.contains_key(number)) {
                let mut next = Some((*free, hole));
                while let Some((number, hole)) = next {
                    self.hole_of.insert(number, hole);
                    next = wanted.get(&hole).copied();
                }
                return true;
            }
            for number in able {
                let holder = self.hole_of[number];
                wanted.entry(holder).or_insert_with(|| {
                    open.push_back(holder);
                    (*number, hole)
                });
            }
        }
        false
    }
}

impl Replay<'_, '_> {
    /// Computes the matching for the revisions after the current one, using at most half of the remaining
    /// steps. No choice point may be open. Leaves the store unchanged.
    pub(super) fn survey(&mut self) -> Survey {
        let start = self.store.revision();
        let limit = self.spent() + self.budget.steps.saturating_sub(self.spent()) / 2;
        let mut matching = Matching::default();
        let (mut exact, mut dead_end) = (true, None);
        for revision in start + 1..=self.top {
            if self.spent() > limit || matching.bytes > self.budget.memory_bytes {
                break;
            }
            let passed = if self.ops.mutator(revision).is_some() {
                self.apply_acknowledged(revision).is_ok()
            } else {
                let Some(pool) = self.named_candidates(revision) else { break };
                let (able, one_effect) = self.eligible_at(revision, pool);
                exact &= one_effect;
                if let Some(first) = able.first() {
                    self.effect(*first, revision);
                }
                matching.add(revision, able, &mut self.steps)
            };
            if !passed {
                dead_end = exact.then_some(revision);
                break;
            }
        }
        self.store.undo_to(start);
        let writers = matching.hole_of.iter();
        let writers = writers.map(|(number, hole)| (matching.holes[*hole].0, *number));
        Survey { writers: writers.collect(), dead_end }
    }

    /// Returns the writes in `pool` that fit revision `hole` and have the same effect as the first that
    /// does, and whether no fitting write has another effect. Reserved writes and then lease ends sort last.
    fn eligible_at(&mut self, hole: i64, mut pool: Vec<u32>) -> (Vec<u32>, bool) {
        let mut first: Option<Effect> = None;
        let mut one_effect = true;
        let mut classes: BTreeMap<u32, bool> = BTreeMap::new();
        self.steps += pool.len() as u64 / VISITS_PER_STEP;
        pool.retain(|number| {
            let class = self.indeterminate.writes[*number as usize].class;
            *classes.entry(class).or_insert_with(|| {
                let effect = self.effect(*number, hole).filter(|_| self.stands(hole));
                self.store.undo_to(hole - 1);
                let Some(effect) = effect else { return false };
                let same = *first.get_or_insert_with(|| effect.clone()) == effect;
                one_effect &= same;
                same
            })
        });
        let reserved = |number: u32| self.indeterminate.reservations.of(number).is_some();
        pool.sort_by_key(|number| (self.ends(*number).is_some(), reserved(*number)));
        (pool, one_effect)
    }
}
