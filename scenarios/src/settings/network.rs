//! `[network]`: the network without faults.

use serde::{Deserialize, Serialize};

use super::value::Least;
use super::{Keyed, Latency, Random, Value};
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::reader::Keys;
use crate::time::{Draw, MILLISECOND};

/// The network without faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    deny_unknown_fields,
    bound(
        serialize = "Latency<T>: Serialize, T::Count: Serialize + Default + PartialEq",
        deserialize = "Latency<T>: Deserialize<'de>, T::Count: Deserialize<'de> + Default"
    )
)]
pub struct NetworkSettings<T: Value = u64> {
    /// One way, between members and between clients and members.
    pub latency: Latency<T>,
    /// A write is sent in segments of so many bytes, each with a latency of its own; 0 sends it as
    /// a whole. So a connection that breaks can break in the middle of a frame.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub segment_bytes: T::Count,
    /// Of a thousand connections of a killed process, so many lose a part of what was on its way.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub tail_lost_permille: T::Count,
}

fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}

impl NetworkSettings<Draw> {
    pub(crate) fn read(keys: &mut Keys<'_>) -> Result<NetworkSettings<Draw>, LoadError> {
        // Machines in one building.
        let usual = Latency {
            base_ns: Draw::between(MILLISECOND / 5, 2 * MILLISECOND),
            jitter_ns: Draw::between(MILLISECOND / 10, 2 * MILLISECOND),
            tail_permille: Number::One(5),
            tail_ns: Draw::between(10 * MILLISECOND, 60 * MILLISECOND),
        };
        Ok(NetworkSettings {
            latency: Latency::read(keys, &usual)?,
            segment_bytes: keys.choice("segment_bytes", 0..=1 << 20, 0, Spread::Wide)?,
            tail_lost_permille: keys.choice("tail_lost_permille", 0..=1000, 0, Spread::Even)?,
        })
    }

    /// Draws what is left open.
    pub fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> NetworkSettings {
        NetworkSettings {
            latency: self.latency.draw(random, keyed),
            segment_bytes: self.segment_bytes.draw_count("segment_bytes", keyed),
            tail_lost_permille: self.tail_lost_permille.draw_count("tail_lost_permille", keyed),
        }
    }
}

impl Default for NetworkSettings {
    fn default() -> NetworkSettings {
        Keys::usual(NetworkSettings::read).draw(&mut Least, &mut Least)
    }
}
