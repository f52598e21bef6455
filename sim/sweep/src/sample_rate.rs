//! Selects the runs of a sweep that are repeated for the determinism check.

use std::hash::Hasher as _;
use std::str::FromStr;

use siphasher::sip::SipHasher13;

/// A sampling rate for runs, in thousandths. Whether a run is sampled depends only on its scenario and seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SampleRate(u32);

impl SampleRate {
    /// Samples every run.
    pub const ALL: SampleRate = SampleRate(1000);

    /// Returns the rate in thousandths.
    pub(crate) fn permille(self) -> u32 {
        self.0
    }

    /// Returns whether the run is in the sample.
    pub(crate) fn has(self, scenario: &str, seed: u64) -> bool {
        let mut hasher = SipHasher13::new();
        hasher.write(scenario.as_bytes());
        hasher.write_u64(seed);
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
    fn a_sample_rate_selects_that_fraction_of_seeds() {
        let of = |share: &str| {
            let share: SampleRate = share.parse().unwrap();
            (0..500).filter(|seed| share.has("test/x", *seed)).count()
        };
        assert_eq!((of("0%"), of("100%")), (0, 500));
        assert!((25..75).contains(&of("10%")), "{}", of("10%"));
        for wrong in ["10", "x%", "101%", "-1%"] {
            assert!(wrong.parse::<SampleRate>().is_err(), "{wrong}");
        }
    }
}
