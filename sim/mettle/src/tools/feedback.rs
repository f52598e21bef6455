//! Decides which runs of a sweep are continued with other faults.
//!
//! A run that has reached something new becomes a *lead*, at the moment at which it did. A lead is worth as many runs
//! as it would take to get there again by chance. So the search stays with a chain of rare steps while that grows.

use mettle_scenarios::Plan;

/// A lead is continued this often in a row, from one snapshot, and at most this often in all.
const BATCH: u64 = 4;
const TRIES_MAX: u64 = 64;
/// The most leads that are kept.
const LEADS_MAX: usize = 256;
/// The seeds that pay for one continuation, and the continuations that one earns by reaching something new.
const SEEDS_PER_RUN: u64 = 2;
const REWARD_RUNS: u64 = 16;

/// A run, up to the moment at which it has reached something new.
#[derive(Clone)]
pub(super) struct Lead {
    /// Its plan, with traffic but without faults from that moment on.
    pub(super) stem: Plan,
    pub(super) at_ns: u64,
    /// An estimate of the seeds that it takes to get there.
    rarity: u64,
    tries: u64,
}

impl Lead {
    fn priority(&self) -> u64 {
        self.rarity.saturating_mul(TRIES_MAX) / (1 + self.tries / BATCH)
    }
}

#[derive(Default)]
pub(super) struct Feedback {
    leads: Vec<Lead>,
    seeds: u64,
    continuations: u64,
    rewards: u64,
}

impl Feedback {
    pub(super) fn count_seed(&mut self) {
        self.seeds += 1;
    }

    /// Adds a lead that a seed has found, or a continuation of `origin`.
    pub(super) fn add(&mut self, stem: Plan, at_ns: u64, origin: Option<&Lead>) {
        let rarity = origin.map_or(self.seeds, |it| it.rarity.saturating_mul(1 + it.tries));
        self.rewards += origin.map_or(0, |_| REWARD_RUNS);
        self.leads.push(Lead { stem, at_ns, rarity, tries: 0 });
        if self.leads.len() > LEADS_MAX {
            self.leads.sort_by_key(|lead| std::cmp::Reverse(lead.priority()));
            self.leads.pop();
        }
    }

    /// Returns the lead to continue now, if any. Continuations are never more than half of all runs.
    pub(super) fn next(&mut self) -> Option<Lead> {
        let allowed = (self.seeds / SEEDS_PER_RUN + self.rewards).min(self.seeds);
        self.leads.retain(|lead| lead.tries < TRIES_MAX);
        let best = self.leads.iter_mut().max_by_key(|lead| lead.priority());
        let lead = best.filter(|_| self.continuations < allowed)?;
        lead.tries += 1;
        self.continuations += 1;
        Some(lead.clone())
    }
}
