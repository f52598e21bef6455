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
            serialize = "T: Serialize + Default + PartialEq, Latency<T>: Serialize, \
                         T::Count: Serialize + Default + PartialEq",
            deserialize = "T: Deserialize<'de> + Default, Latency<T>: Deserialize<'de>, \
                           T::Count: Deserialize<'de> + Default"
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
        /// Round trip between regions A (`m1`, `m4`, `m7`) and B (`m2`, `m5`), instead of twice `base`; 0 for one region.
        /// A client is always in the region of the member that it calls.
        #[serde(default, skip_serializing_if = "is_zero")]
        round_trip_ab_ns as "round_trip_ab": T = draw(Draw::exactly(0)),
        /// Round trip between regions A and C (`m3`, `m6`).
        #[serde(default, skip_serializing_if = "is_zero")]
        round_trip_ac_ns as "round_trip_ac": T = draw(Draw::exactly(0)),
        /// Round trip between regions B and C.
        #[serde(default, skip_serializing_if = "is_zero")]
        round_trip_bc_ns as "round_trip_bc": T = draw(Draw::exactly(0)),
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
    /// Returns the longest round trip between regions that a seed can draw, or 0 for one region.
    pub(crate) fn longest_round_trip_ns(&self) -> u64 {
        self.round_trip_ab_ns
            .max_ns
            .max(self.round_trip_ac_ns.max_ns)
            .max(self.round_trip_bc_ns.max_ns)
    }

    /// Draws the values that are ranges or lists.
    pub fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> NetworkSettings {
        self.drawn("", random, keyed)
    }
}

impl NetworkSettings {
    /// Returns the one-way latency between two members, which are numbered from 1.
    pub fn latency_between(&self, one: u32, other: u32) -> Latency {
        let [one, other] = [one, other].map(|number| (number - 1) % 3);
        let round_trip_ns = match (one.min(other), one.max(other)) {
            (0, 1) => self.round_trip_ab_ns,
            (0, 2) => self.round_trip_ac_ns,
            (1, 2) => self.round_trip_bc_ns,
            _ => 0,
        };
        if round_trip_ns == 0 {
            self.latency
        } else {
            Latency { base_ns: round_trip_ns / 2, ..self.latency }
        }
    }

    /// Returns the one-way latency between the two members that are furthest apart.
    pub fn longest_latency(&self) -> Latency {
        let longest_ns =
            self.round_trip_ab_ns.max(self.round_trip_ac_ns).max(self.round_trip_bc_ns);
        Latency { base_ns: self.latency.base_ns.max(longest_ns / 2), ..self.latency }
    }
}
