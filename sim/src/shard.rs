//! Selects subsets of a sweep's runs: those of one shard, and those repeated for the determinism check.

use std::fmt;
use std::hash::Hasher as _;
use std::str::FromStr;

use mettle_scenarios::Plan;
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

/// One shard of a sweep, written `number/of`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Shard {
    /// Shard number, starting at 1.
    pub(crate) number: u64,
    /// Total number of shards.
    pub(crate) of: u64,
}

impl Shard {
    /// The only shard of an unsharded sweep.
    pub(crate) const WHOLE: Shard = Shard { number: 1, of: 1 };

    /// Returns whether the run with this index belongs to the shard.
    pub(crate) fn has(self, place: u64) -> bool {
        place % self.of == self.number - 1
    }

    /// Returns how many of a sweep's `runs` belong to the shard.
    pub(crate) fn share(self, runs: u64) -> u64 {
        runs / self.of + u64::from(runs % self.of >= self.number)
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

/// A sampling rate for plans, in thousandths. Whether a plan is sampled depends only on its scenario and seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SampleRate(u32);

impl SampleRate {
    /// Returns the rate in thousandths.
    pub(crate) fn permille(self) -> u32 {
        self.0
    }

    /// Returns whether the plan is in the sample.
    pub(crate) fn has(self, plan: &Plan) -> bool {
        let mut hasher = SipHasher13::new();
        hasher.write(plan.scenario.as_bytes());
        hasher.write_u64(plan.seed);
        hasher.finish() % 1000 < u64::from(self.0)
    }
}

impl FromStr for SampleRate {
    type Err = String;

    fn from_str(text: &str) -> Result<SampleRate, String> {
        let wrong = || "expected a percentage, such as 10%".to_owned();
        let percent: f64 =
            text.strip_suffix('%').ok_or_else(wrong)?.parse().map_err(|_| wrong())?;
        if !(0.0..=100.0).contains(&percent) {
            return Err(wrong());
        }
        Ok(SampleRate((percent * 10.0).round() as u32))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_run_is_in_one_shard() {
        for of in 1..=5 {
            let shards = (1..=of).map(|number| Shard { number, of });
            for runs in 0..=11 {
                let mut seen = 0;
                for shard in shards.clone() {
                    let own = (0..runs).filter(|place| shard.has(*place)).count() as u64;
                    assert_eq!(own, shard.share(runs), "{shard} of {runs}");
                    seen += own;
                }
                assert_eq!(seen, runs);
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

    #[test]
    fn a_sample_rate_selects_that_fraction_of_seeds() {
        let text = "title='t'\nwhy='w'\n[cluster]\n";
        let scenario = mettle_scenarios::parse("x", "test/x", text, &[]).unwrap();
        let plan = |seed| crate::planner::plan(&scenario, seed, &[]);
        let of = |share: &str| {
            let share: SampleRate = share.parse().unwrap();
            (0..500).filter(|seed| share.has(&plan(*seed))).count()
        };
        assert_eq!((of("0%"), of("100%")), (0, 500));
        assert!((25..75).contains(&of("10%")), "{}", of("10%"));
        for wrong in ["10", "x%", "101%", "-1%"] {
            assert!(wrong.parse::<SampleRate>().is_err(), "{wrong}");
        }
    }
}
