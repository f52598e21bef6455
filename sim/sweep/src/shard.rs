//! Divides the runs of a sweep, or other work, among machines.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// One shard of a sweep, written `number/of`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Shard {
    /// Shard number, starting at 1.
    pub number: u64,
    /// Total number of shards.
    pub of: u64,
}

impl Shard {
    /// The only shard of an unsharded sweep.
    pub const WHOLE: Shard = Shard { number: 1, of: 1 };

    /// Returns all shards of this shard's sweep.
    pub fn siblings(self) -> impl Iterator<Item = Shard> {
        (1..=self.of).map(move |number| Shard { number, ..self })
    }

    /// Returns the items that belong to the shard.
    pub fn select<I: IntoIterator>(self, all: I) -> impl Iterator<Item = I::Item> {
        all.into_iter().skip(self.number as usize - 1).step_by(self.of as usize)
    }

    /// Returns how many of a sweep's `runs` belong to the shard.
    pub fn share(self, runs: u64) -> u64 {
        runs / self.of + u64::from(runs % self.of >= self.number)
    }
}

impl Default for Shard {
    fn default() -> Shard {
        Shard::WHOLE
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.of)
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        mettle_scenarios::seeds::parse_shard(text).map(|(number, of)| Shard { number, of })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_run_is_in_one_shard() {
        for of in 1..=5 {
            for runs in 0..=11 {
                let mut seen = Vec::new();
                for shard in (Shard { number: 1, of }).siblings() {
                    assert_eq!(shard.select(0..runs).count() as u64, shard.share(runs), "{shard}");
                    seen.extend(shard.select(0..runs));
                }
                seen.sort_unstable();
                assert!(seen.into_iter().eq(0..runs));
            }
        }
    }

    #[test]
    fn a_shard_round_trips_through_text() {
        assert_eq!("2/4".parse(), Ok(Shard { number: 2, of: 4 }));
        assert_eq!(Shard { number: 2, of: 4 }.to_string(), "2/4");
        for wrong in ["0/4", "5/4", "1", "a/b", "1/0", "1/9999999"] {
            assert!(wrong.parse::<Shard>().is_err(), "{wrong}");
        }
    }
}
