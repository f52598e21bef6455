//! Latency distributions: a base, uniform jitter, and a rare tail.

use serde::{Deserialize, Serialize};

use super::{Drawn, Keyed, Random, Value};
use crate::error::LoadError;
use crate::number::Spread;
use crate::reader::Keys;
use crate::time::Draw;

/// A latency distribution: `base`, plus up to `jitter`, plus occasionally up to `tail`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    deny_unknown_fields,
    bound(
        serialize = "T: Serialize, T::Count: Serialize",
        deserialize = "T: Deserialize<'de>, T::Count: Deserialize<'de>"
    )
)]
pub struct Latency<T: Value = u64> {
    /// The minimum latency.
    pub base_ns: T,
    /// The maximum of a uniform delay that is added to every sample.
    pub jitter_ns: T,
    /// Chance in 1000 that a sample also gets a tail delay.
    pub tail_permille: T::Count,
    /// The maximum of the uniform tail delay.
    pub tail_ns: T,
}

impl Latency<Draw> {
    /// Reads a latency. Absent keys take their values from `default`.
    pub(crate) fn read(
        keys: &mut Keys<'_>,
        default: &Latency<Draw>,
    ) -> Result<Latency<Draw>, LoadError> {
        let base_ns = keys.draw("base", default.base_ns)?;
        let jitter_ns = keys.draw("jitter", default.jitter_ns)?;
        let tail_ns = keys.draw("tail", default.tail_ns)?;
        let tail = default.tail_permille.least();
        let tail_permille = keys.choice("tail_permille", 0..=1000, tail, Spread::Even)?;
        keys.describe("base", "Minimum latency.");
        keys.describe("jitter", "Up to this much is added to every latency, uniformly.");
        keys.describe("tail", "Up to this much more is added with the chance `tail_permille`.");
        keys.describe("tail_permille", "Chance in 1000 of a tail latency.");
        Ok(Latency { base_ns, jitter_ns, tail_permille, tail_ns })
    }

    /// Picks a concrete value for each parameter that is a range or a list.
    pub fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> Latency {
        Latency {
            base_ns: self.base_ns.draw(random),
            jitter_ns: self.jitter_ns.draw(random),
            tail_ns: self.tail_ns.draw(random),
            tail_permille: self.tail_permille.draw_count("tail_permille", keyed),
        }
    }
}

impl Drawn<Latency> for Latency<Draw> {
    fn drawn(&self, _: &'static str, random: &mut impl Random, keyed: &mut impl Keyed) -> Latency {
        self.draw(random, keyed)
    }
}
