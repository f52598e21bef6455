//! Draws a seed's workload: omits some operation types, and sometimes sends requests in bursts.

use super::Swarm;
use crate::settings::{OpWeights, Random as _, Sources, Traffic};
use crate::time::SECOND;

/// With more concurrent operations than this, every member gets a permanent watcher of all keys (`evidence`).
const MAX_CONCURRENCY_UNWATCHED: u64 = 4;

/// With more clients than this, or in an open loop, only revisions that the `evidence` watchers have received are
/// compacted. One stalled disk can leave hundreds of writes with unknown outcome, and the checker needs their events.
const MAX_CLIENTS_COMPACT_AHEAD: u64 = 24;

/// The position of `odd` among the weights.
const ODD: u64 = 13;

impl Swarm {
    /// Randomly omits operation types, and draws `evidence`, `compact_ahead` and `together`.
    pub fn mix(&self, traffic: &mut Traffic, sources: &impl Sources) {
        traffic.weights = self.weights(&traffic.weights, sources);
        let coin = |purpose| sources.source(purpose, 0).between(0, 1) == 0;
        // Without `evidence` watchers, the checker has to search for the order of writes with unknown outcome. With too
        // many such writes, that search times out. The expiry of a lease is such a write too.
        let crowd = traffic.clients * traffic.depth.max(1) > MAX_CONCURRENCY_UNWATCHED;
        let needs_evidence = crowd || traffic.weights.lease > 0;
        traffic.evidence = needs_evidence || sources.source("swarm evidence", 0).between(0, 7) != 0;
        traffic.compact_ahead = traffic.clients <= MAX_CLIENTS_COMPACT_AHEAD
            && traffic.rate == 0
            && coin("swarm compact_ahead");
        // Bursts fill queues that the same number of evenly spaced requests would never fill.
        let mut together = sources.source("swarm together", 0);
        if traffic.rate == 0 && together.between(0, 2) == 0 {
            traffic.together_ns = together.between(SECOND / 50, SECOND / 4);
        }
    }

    /// Randomly omits operation types and edge cases.
    fn weights(&self, all: &OpWeights, sources: &impl Sources) -> OpWeights {
        let omits = |purpose, ordinal| self.leaves_out(&mut sources.source(purpose, ordinal));
        let mut kept = OpWeights { edge_cases: false, ..all.clone() };
        for (weight, ordinal) in kept.each().into_iter().zip(0..) {
            if omits("swarm operation", ordinal) {
                *weight = 0;
            }
        }
        let is_empty = kept.total() == 0;
        if is_empty {
            kept.put = 1;
        }
        // Edge cases go with `odd`. They vary all other operations, so it takes two draws to omit them.
        let omits_odd = is_empty || omits("swarm operation", ODD);
        if !all.edge_cases || omits_odd && omits("swarm edge cases", 0) {
            return kept;
        }
        OpWeights { odd: all.odd, edge_cases: true, ..kept }
    }
}
