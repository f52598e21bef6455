//! Independent random streams, keyed by purpose.
//!
//! A stream's key is (seed, purpose, entity, ordinal). Examples are the latency of the link from member 1 to member 2,
//! the power loss of the plan's third fault, and the entropy of member 3's second boot. Removing a fault from a plan
//! leaves all other draws unchanged, which makes it possible to shrink a failing run.
//!
//! A [`Fork`] makes a run diverge at a given time by reseeding all streams that are opened from then on.

mod fork;
mod late;

use std::hash::Hasher;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};
use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128, SipHasher13};

pub use fork::Fork;
pub use late::LateSeeds;

/// The index of a fault in its plan. It keys the fault's random stream and effect counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FaultId(pub u32);

/// The denominator of all probabilities, which are in parts per million.
pub const MILLION: u32 = 1_000_000;

/// Factory for the random streams of one run.
#[derive(Clone, Copy, Debug)]
pub struct Streams {
    seed: u64,
    fork: Option<Fork>,
    late: Option<&'static LateSeeds>,
}

impl Streams {
    /// Creates the streams for `seed`.
    pub fn new(seed: u64) -> Streams {
        Streams { seed, fork: None, late: None }
    }

    /// Creates the streams for `seed`, reseeded from the time of `fork` on.
    pub fn forked(seed: u64, fork: Option<Fork>) -> Streams {
        Streams { seed, fork, late: None }
    }

    /// Creates the streams for `seed`, which `late` can reseed during the run.
    pub fn with_late(seed: u64, late: &'static LateSeeds) -> Streams {
        Streams { seed, fork: None, late: Some(late) }
    }

    /// Returns the streams as they were during the boot, for a draw that must give the same result throughout a run.
    #[must_use]
    pub fn of_boot(&self) -> Streams {
        Streams::new(self.seed)
    }

    fn fork(&self) -> Option<Fork> {
        self.late.map_or(self.fork, LateSeeds::fork)
    }

    fn salt(&self) -> u64 {
        self.late.map_or(0, LateSeeds::salt)
    }

    /// Returns whether `now_ns` is at or after the fork point.
    pub fn has_forked(&self, now_ns: u64) -> bool {
        self.fork().is_some_and(|fork| now_ns >= fork.at_ns)
    }

    /// Returns the streams to use at `now_ns`. Streams opened during a run must come from here, so that forks apply.
    #[must_use]
    pub fn at(&self, now_ns: u64) -> Streams {
        match self.fork() {
            Some(fork) if self.has_forked(now_ns) => {
                Streams::new(self.open("fork", fork.number, 0).next_u64())
            }
            _ => *self,
        }
    }

    /// Returns the time-keyed random source for this key.
    pub fn dice(&self, purpose: &str, entity: u64, ordinal: u64) -> TimeKeyedRng {
        let seed = self.open(purpose, entity, ordinal).next_u64();
        let streams = Streams { seed, ..*self };
        TimeKeyedRng {
            streams,
            place: (0, false, self.salt()),
            stream: streams.open("moment", 0, 0),
        }
    }

    /// Returns the seed.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Opens the stream for this key, positioned at its start.
    pub fn open(&self, purpose: &str, entity: u64, ordinal: u64) -> Stream {
        let mut key = [0u8; 32];
        for (half, part) in key.chunks_exact_mut(16).enumerate() {
            let mut hasher = SipHasher13::new_with_keys(self.seed ^ self.salt(), half as u64);
            hasher.write_u64(purpose.len() as u64);
            hasher.write(purpose.as_bytes());
            hasher.write_u64(entity);
            hasher.write_u64(ordinal);
            part.copy_from_slice(&hasher.finish128().as_u128().to_le_bytes());
        }
        Stream(ChaCha8Rng::from_seed(key))
    }
}

/// One random stream.
#[derive(Clone, Debug)]
pub struct Stream(ChaCha8Rng);

impl Stream {
    /// Draws a number below `limit`, or 0 if `limit` is 0. Always consumes one draw.
    pub fn below(&mut self, limit: u64) -> u64 {
        let wide = u128::from(self.next_u64()) * u128::from(limit);
        (wide >> 64) as u64
    }

    /// Draws a number in `low..=high`. Always consumes one draw.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        assert!(low <= high, "cannot draw from the empty range {low}..={high}");
        let span = high.saturating_sub(low);
        low + if span == u64::MAX { self.next_u64() } else { self.below(span + 1) }
    }

    /// Returns true with a probability of `ppm` parts per million. Always consumes one draw.
    pub fn chance(&mut self, ppm: u32) -> bool {
        self.below(u64::from(MILLION)) < u64::from(ppm)
    }
}

impl RngCore for Stream {
    fn next_u32(&mut self) -> u32 {
        self.0.next_u32()
    }

    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        self.0.fill_bytes(bytes);
    }
}

/// Length of one time slot of [`TimeKeyedRng`] (ns).
const MOMENT_NS: u64 = 1_000_000;

/// A random source with a separate stream for each 1 ms slot of simulated time.
///
/// Draws in one slot do not affect other slots. Removing a packet or a write therefore leaves the latencies in all
/// later slots unchanged.
#[derive(Clone, Debug)]
pub struct TimeKeyedRng {
    streams: Streams,
    /// The current time slot, whether it is after the fork point, and the salt.
    place: (u64, bool, u64),
    stream: Stream,
}

impl TimeKeyedRng {
    /// Returns the stream for the time slot of `now_ns`. Calls within the same slot continue the same stream.
    pub fn at(&mut self, now_ns: u64) -> &mut Stream {
        let place = (now_ns / MOMENT_NS, self.streams.has_forked(now_ns), self.streams.salt());
        if place != self.place {
            self.place = place;
            self.stream = self.streams.at(now_ns).open("moment", place.0, 0);
        }
        &mut self.stream
    }
}

/// A latency distribution: a base, uniform jitter, and a heavy tail.
///
/// The tail models rare delays such as retransmissions and flash garbage collection. With probability `tail_ppm`, it
/// adds up to `tail_ns`, with short delays more likely than long ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latency {
    /// Minimum latency (ns).
    pub base_ns: u64,
    /// Maximum uniformly distributed jitter (ns).
    pub jitter_ns: u64,
    /// Probability of a tail delay, in parts per million.
    pub tail_ppm: u32,
    /// Maximum tail delay (ns).
    pub tail_ns: u64,
}

impl Latency {
    /// Returns a constant latency.
    pub const fn fixed(base_ns: u64) -> Latency {
        Latency { base_ns, jitter_ns: 0, tail_ppm: 0, tail_ns: 0 }
    }

    /// Returns a latency with uniform jitter and no tail.
    pub(crate) const fn uniform(base_ns: u64, jitter_ns: u64) -> Latency {
        Latency { base_ns, jitter_ns, tail_ppm: 0, tail_ns: 0 }
    }

    /// Draws a latency (ns). Consumes the same number of draws for every distribution.
    pub fn draw(&self, stream: &mut Stream) -> u64 {
        let body = self.base_ns + stream.below(self.jitter_ns.saturating_add(1));
        let tail = stream.next_u64();
        if tail % u64::from(MILLION) >= u64::from(self.tail_ppm) {
            return body;
        }
        // Square the upper bits, so that half of all tail delays are below a quarter of the maximum.
        let share = tail >> 40;
        body + ((u128::from(self.tail_ns) * u128::from(share * share)) >> 48) as u64
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand_chacha::rand_core::RngCore;

    use super::*;

    #[test]
    fn removing_a_draw_does_not_affect_later_time_slots() {
        let drawn = |times: &[u64]| -> Vec<u64> {
            let mut dice = Streams::new(1).dice("test", 0, 0);
            times.iter().map(|at_us| dice.at(at_us * 1000).next_u64()).collect()
        };
        let all = drawn(&[0, 1, 2500, 2600, 7000]);
        assert_eq!(drawn(&[0, 2500, 2600, 7000])[1..], all[2..]);
        assert_eq!(drawn(&[0, 1, 2550, 7900])[2..], [all[2], all[4]]);
        assert_eq!(all.iter().collect::<std::collections::BTreeSet<_>>().len(), all.len());
    }

    #[test]
    fn a_fork_changes_every_draw_from_its_moment_on_and_none_before() {
        let drawn = |fork: Option<Fork>| -> Vec<u64> {
            let streams = Streams::forked(1, fork);
            let mut dice = streams.dice("test", 0, 0);
            let times = [0, 1_200_000, 1_500_000, 1_600_000, 9_000_000];
            let diced = times.map(|at_ns| dice.at(at_ns).next_u64());
            let opened = times.map(|at_ns| streams.at(at_ns).open("test", 0, 0).next_u64());
            diced.into_iter().zip(opened).flat_map(|(a, b)| [a, b]).collect()
        };
        let fork = |number| Some(Fork { at_ns: 1_500_000, number });
        let (own, one, other) = (drawn(None), drawn(fork(1)), drawn(fork(2)));
        assert_eq!((&own[..4], &own[..4]), (&one[..4], &other[..4]));
        for place in 4..own.len() {
            assert!(own[place] != one[place] && one[place] != other[place], "draw {place}");
        }
    }

    #[test]
    fn a_stream_depends_on_every_part_of_its_name() {
        let first = |seed, purpose, entity, ordinal| {
            Streams::new(seed).open(purpose, entity, ordinal).next_u64()
        };
        let base = first(1, "latency", 2, 3);
        assert_eq!(base, first(1, "latency", 2, 3));
        assert_ne!(base, first(2, "latency", 2, 3));
        assert_ne!(base, first(1, "latenc", 2, 3));
        assert_ne!(base, first(1, "latency", 3, 3));
        assert_ne!(base, first(1, "latency", 2, 4));
        assert_ne!(base, first(1, "latency", 3, 2));
    }

    #[test]
    fn draws_from_one_stream_leave_another_alone() {
        let streams = Streams::new(7);
        let mut alone = streams.open("disk", 1, 0);
        let expected: Vec<u64> = (0..50).map(|_| alone.next_u64()).collect();
        let mut disk = streams.open("disk", 1, 0);
        let mut net = streams.open("net", 1, 0);
        let mixed: Vec<u64> = (0..50)
            .map(|round| {
                (0..round % 5).for_each(|_| net.fill_bytes(&mut [0; 8]));
                disk.next_u64()
            })
            .collect();
        assert_eq!(expected, mixed);
    }

    proptest! {
        #[test]
        fn draws_stay_in_range(seed: u64, low in 0u64..1000, span in 0u64..1000) {
            let mut stream = Streams::new(seed).open("test", 0, 0);
            for _ in 0..100 {
                let drawn = stream.between(low, low + span);
                prop_assert!((low..=low + span).contains(&drawn));
            }
        }

        #[test]
        fn a_latency_stays_in_its_bounds(seed: u64, base in 0u64..10_000, jitter in 0u64..10_000) {
            let latency = Latency { base_ns: base, jitter_ns: jitter, tail_ppm: 100_000, tail_ns: 50_000 };
            let mut stream = Streams::new(seed).open("test", 0, 0);
            for _ in 0..200 {
                let drawn = latency.draw(&mut stream);
                prop_assert!(drawn >= base && drawn <= base + jitter + 50_000);
            }
        }
    }

    #[test]
    fn tails_are_as_rare_as_asked() {
        let latency = Latency { base_ns: 10, jitter_ns: 0, tail_ppm: 50_000, tail_ns: 1_000_000 };
        let mut stream = Streams::new(1).open("test", 0, 0);
        let tails = (0..100_000).filter(|_| latency.draw(&mut stream) > 10).count();
        assert!((4_500..5_500).contains(&tails), "{tails}");
    }
}
