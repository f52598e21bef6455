//! Seeds that a run learns while it runs, so that copies of one running simulation can each go their own way.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use rand_chacha::rand_core::RngCore as _;

use super::{Fork, Streams};

/// Reseeds all [`Streams`] that refer to it. A stream that is already open continues as before.
#[derive(Debug)]
pub struct LateSeeds {
    /// It is mixed into every seed, and is zero during the boot.
    salt: AtomicU64,
    /// `u64::MAX` until there is a fork.
    fork_ns: AtomicU64,
    fork_number: AtomicU64,
}

impl LateSeeds {
    /// Leaves all streams as they are.
    pub const fn none() -> LateSeeds {
        LateSeeds {
            salt: AtomicU64::new(0),
            fork_ns: AtomicU64::new(u64::MAX),
            fork_number: AtomicU64::new(0),
        }
    }

    /// Makes all further draws depend on `seed` too.
    pub fn end_boot(&self, seed: u64) {
        self.salt.store(Streams::new(seed).open("after the boot", 0, 0).next_u64(), Relaxed);
    }

    /// Applies a fork, whose time must not have passed.
    pub fn set_fork(&self, fork: Fork) {
        self.fork_ns.store(fork.at_ns, Relaxed);
        self.fork_number.store(fork.number, Relaxed);
    }

    pub(super) fn salt(&self) -> u64 {
        self.salt.load(Relaxed)
    }

    pub(super) fn fork(&self) -> Option<Fork> {
        let at_ns = self.fork_ns.load(Relaxed);
        (at_ns < u64::MAX).then(|| Fork { at_ns, number: self.fork_number.load(Relaxed) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_that_share_a_boot_differ_only_after_it() {
        let drawn = |seed: u64| {
            let late = Box::leak(Box::new(LateSeeds::none()));
            let streams = Streams::with_late(1, late);
            let mut dice = streams.dice("latency", 0, 0);
            let before = [dice.at(5).next_u64(), streams.open("target", 0, 0).next_u64()];
            late.end_boot(seed);
            assert_eq!(streams.of_boot().open("target", 0, 0).next_u64(), before[1]);
            (before, [dice.at(5).next_u64(), streams.open("target", 0, 0).next_u64()])
        };
        let (one, other) = (drawn(2), drawn(3));
        assert_eq!((one.0, one), (other.0, drawn(2)));
        assert!(one.1[0] != other.1[0] && one.1[1] != other.1[1]);
    }
}
