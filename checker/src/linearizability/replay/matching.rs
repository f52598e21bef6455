//! Gives each hole a writer of its own, where the evidence fixes the effect of the holes.
//!
//! Many different requests can have one effect: a deletion of a key, of a range with only that key,
//! a transaction. If watchers saw every change, the store is known at each revision, and only the
//! writers are open. The search tries writers in every order when an early hole has used the write
//! that a later hole needs. A bipartite matching of holes and writes takes polynomial time.
//!
//! The **survey** replays the revisions once, up to the first hole without evidence. At each hole
//! it tries every candidate, used or not. The candidates whose changes agree with the evidence are
//! the **able** writers of the hole. An augmenting path then gives the hole an able writer.
//!
//! * The matching only tells the search which candidate to try first. The search checks every order
//!   that is accepted, and loses no candidate.
//! * The survey is **exact** while all able writers of each hole make the same changes. By induction
//!   over the revisions, every order then has the keys of the survey, and gives each hole an able
//!   writer of its own. So no order exists if an answered write contradicts these keys, or if a hole
//!   has no augmenting path (Berge's lemma). That revision is a **dead end**.
//!
//! The survey ignores reservations, and lets a lease live unless every able writer ends the lease.
//! Both only allow more orders, so a dead end holds all the same.

use std::collections::{BTreeMap, VecDeque};

use super::{LOOKS_A_STEP, Replay};
use crate::linearizability::followed::writers::Effect;

/// What the survey found.
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// By hole: the write to try first.
    pub(super) writers: BTreeMap<i64, u32>,
    /// A revision that no order passes.
    pub(super) dead_end: Option<i64>,
}

/// Holes with a writer each. Holes are given by index, writes by number.
#[derive(Default)]
struct Matching {
    /// For each hole: its revision and its able writers, the preferred first.
    holes: Vec<(i64, Vec<u32>)>,
    /// For each matched write: its hole.
    hole_of: BTreeMap<u32, usize>,
    bytes: u64,
}

impl Matching {
    /// Adds a hole, and moves earlier holes to other writers if need be. Returns false if the holes
    /// cannot all have a writer.
    fn add(&mut self, revision: i64, able: Vec<u32>, steps: &mut u64) -> bool {
        const FIXED: usize = 128;
        self.bytes += (FIXED + able.capacity() * size_of::<u32>()) as u64;
        let new = self.holes.len();
        self.holes.push((revision, able));
        // For each hole that was reached: its writer, and the hole that wants this writer.
        let mut wanted: BTreeMap<usize, (u32, usize)> = BTreeMap::new();
        let mut open = VecDeque::from([new]);
        while let Some(hole) = open.pop_front() {
            let able = &self.holes[hole].1;
            *steps += 1 + able.len() as u64 / LOOKS_A_STEP;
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
    /// Surveys the revisions after the current one, with at most half of the steps that are left.
    /// No choice point may be open. Leaves the store unchanged.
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
                self.apply_answered(revision).is_ok()
            } else {
                let Some(pool) = self.named_candidates(revision) else { break };
                let (able, one_effect) = self.able_at(revision, pool);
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

    /// The able writers of a hole that make the same changes as the first, and whether no able
    /// writer makes other changes. Ends of leases come last, and reserved writes just before them.
    fn able_at(&mut self, hole: i64, mut pool: Vec<u32>) -> (Vec<u32>, bool) {
        let mut first: Option<Effect> = None;
        let mut one_effect = true;
        let mut classes: BTreeMap<u32, bool> = BTreeMap::new();
        self.steps += pool.len() as u64 / LOOKS_A_STEP;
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
