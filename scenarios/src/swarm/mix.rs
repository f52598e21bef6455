//! A seed draws its traffic: some kinds of operations are left out, and requests may come in bursts.

use super::Swarm;
use crate::settings::{OpWeights, Random as _, Sources, Traffic};
use crate::time::SECOND;

/// More operations than this in flight, and everything is watched.
const CROWD: u64 = 8;

/// With more clients than this, or in an open loop, no compaction takes away what is not watched yet: one stalled
/// disk leaves hundreds of writes of unknown outcome there.
const THRONG: u64 = 24;

impl Swarm {
    /// Leaves kinds of operations out, and switches evidence and compactions ahead of it.
    pub fn mix(&self, traffic: &mut Traffic, sources: &impl Sources) {
        let weights = &mut traffic.weights;
        for (weight, ordinal) in weights.each().into_iter().zip(0..) {
            if self.leaves_out(&mut sources.source("swarm operation", ordinal)) {
                *weight = 0;
            }
        }
        if weights.total() == 0 {
            *weights = OpWeights { put: 1, ..OpWeights::default() };
        }
        let coin = |purpose| sources.source(purpose, 0).between(0, 1) == 0;
        // Where nobody watches everything, writes of unknown outcome can leave the order open: too many
        // of them, and nobody finds an order in time.
        let crowd = traffic.clients * traffic.depth.max(1) > CROWD;
        traffic.evidence = crowd || sources.source("swarm evidence", 0).between(0, 7) != 0;
        traffic.compact_ahead =
            traffic.clients <= THRONG && traffic.rate == 0 && coin("swarm compact_ahead");
        // What comes in bursts fills queues that an even flow of as many requests never fills.
        let mut together = sources.source("swarm together", 0);
        if traffic.rate == 0 && together.between(0, 2) == 0 {
            traffic.together_ns = together.between(SECOND / 50, SECOND / 4);
        }
    }
}
