//! Randomness seeded by the operating system.

use rand::RngCore;

use crate::Entropy;

/// The thread-local random generator, seeded and reseeded by the operating system.
pub(super) struct RealEntropy;

impl Entropy for RealEntropy {
    fn next_u64(&self) -> u64 {
        rand::rng().next_u64()
    }
}
