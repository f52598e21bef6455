//! Mixes numbers for digests. Files and logs hold the results, so the way never changes.

/// One number that depends on all of these, and on their order. The constants are splitmix64's.
pub(super) fn mixed<const N: usize>(numbers: [u64; N]) -> u64 {
    numbers.into_iter().fold(0, |before: u64, number| {
        let mut mixed = (before ^ number).wrapping_add(0x9e37_79b9_7f4a_7c15);
        mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    })
}
