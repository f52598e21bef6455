//! Seeded random numbers for election timeouts, which keep elections reproducible.

/// A splitmix64 generator. Spreading election timeouts does not need cryptographic randomness.
#[derive(Clone, Debug)]
pub(super) struct Random(u64);

impl Random {
    /// Creates the generator for member `id`. Members with the same seed still get different sequences.
    pub(super) fn new(seed: u64, id: u64) -> Self {
        Self(seed ^ id.wrapping_mul(0xd6e8_feb8_6659_fd93))
    }

    /// Returns a random number in `[0, bound)`, or 0 if `bound` is 0.
    pub(super) fn below(&mut self, bound: u32) -> u32 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^= mixed >> 31;
        // Multiply-shift range reduction: it avoids a division, and its bias is negligible.
        (((mixed >> 32) * u64::from(bound)) >> 32) as u32
    }
}
