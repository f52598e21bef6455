//! `[network]`: the network when no fault is active.

use serde::{Deserialize, Serialize};

use super::{Drawn, Keyed, Latency, Random, settings};
use crate::number::{Number, Spread};
use crate::time::{Draw, MILLISECOND};

settings! {
    /// The network when no fault is active.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(
        deny_unknown_fields,
        bound(
            serialize = "Latency<T>: Serialize, T::Count: Serialize + Default + PartialEq",
            deserialize = "Latency<T>: Deserialize<'de>, T::Count: Deserialize<'de> + Default"
        )
    )]
    pub struct NetworkSettings<T> {
        /// One-way latency, between members and between clients and members.
        latency: Latency<T> = flattened(|keys| Latency::read(keys, &ONE_SITE)),
        /// Splits each write into segments of this size, each with its own latency, so that a connection can break
        /// inside a frame; 0 for no splitting.
        #[serde(default, skip_serializing_if = "is_zero")]
        segment_bytes: T::Count = choice(0..=1 << 20, 0, Spread::Wide),
        /// Chance in 1000 that a connection of a killed process loses some of its data in flight.
        #[serde(default, skip_serializing_if = "is_zero")]
        tail_lost_permille: T::Count = chance(0),
    }
}

fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}

/// The typical latency within one data center.
const ONE_SITE: Latency<Draw> = Latency {
    base_ns: Draw::between(MILLISECOND / 5, 2 * MILLISECOND),
    jitter_ns: Draw::between(MILLISECOND / 10, 2 * MILLISECOND),
    tail_permille: Number::One(5),
    tail_ns: Draw::between(10 * MILLISECOND, 60 * MILLISECOND),
};

impl NetworkSettings<Draw> {
    /// Draws the values that are ranges or lists.
    pub fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> NetworkSettings {
        self.drawn("", random, keyed)
    }
}
