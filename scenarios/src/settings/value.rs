//! The value types of settings in scenarios and in plans, and the random sources that convert one to the other.

use std::fmt::Debug;

use super::Latency;
use crate::number::{Number, Spread};
use crate::time::Draw;

/// Selects the field types of a settings table. `Self` is the time type: [`Draw`] in a scenario, `u64` (ns) in a plan.
pub trait Value: Copy + Debug + Eq {
    /// An integer. In a scenario, it may be a range or a list.
    type Number: Clone + Debug + Eq;
    /// Like `Number`, but 32 bits wide in a plan. Used for probabilities, for example.
    type Count: Clone + Debug + Eq;
    /// An enum value. In a scenario, it may be `None` for a random choice.
    type Choice<W: Copy + Debug + Eq>: Copy + Debug + Eq;
    /// The latency of a disk operation: a base time in a scenario, a full distribution in a plan.
    type DiskTime: Copy + Debug + Eq;
}

impl Value for Draw {
    type Number = Number;
    type Count = Number;
    type Choice<W: Copy + Debug + Eq> = Option<W>;
    type DiskTime = Draw;
}

impl Value for u64 {
    type Number = u64;
    type Count = u32;
    type Choice<W: Copy + Debug + Eq> = W;
    type DiskTime = Latency;
}

/// A stream of random numbers. Each call consumes exactly one number, regardless of the range.
pub trait Random {
    /// Returns a number from `low` to `high`, inclusive.
    fn between(&mut self, low: u64, high: u64) -> u64;
}

/// One random stream per setting key, so that drawing one setting does not change the others.
pub trait Keyed {
    /// Returns a number from `low` to `high`, inclusive, from the stream of `key`.
    fn between(&mut self, key: &'static str, low: u64, high: u64) -> u64;

    /// Reports the value that was chosen for a key, so that the implementation can record it.
    fn drawn(&mut self, _key: &'static str, _number: u64) {}
}

/// A factory for named random streams that are independent of each other.
pub trait Sources {
    /// The type of a stream.
    type Source: Random;

    /// Returns the stream identified by `purpose` and `ordinal`, positioned at its start.
    fn source(&self, purpose: &str, ordinal: u64) -> Self::Source;
}

/// The ratio of maximum to minimum at which [`Draw::draw_wide`] switches to a log-uniform distribution.
const WIDE: u64 = 16;

impl Draw {
    /// Draws a time uniformly from the range.
    pub fn draw(self, random: &mut impl Random) -> u64 {
        random.between(self.min_ns, self.max_ns)
    }

    /// Draws a time: log-uniformly if the ends of the range are far apart, and otherwise uniformly.
    pub(crate) fn draw_wide(self, random: &mut impl Random) -> u64 {
        let Draw { min_ns, max_ns } = self;
        if max_ns / min_ns.max(1) < WIDE {
            return self.draw(random);
        }
        wide(min_ns, max_ns, |low, high| random.between(low, high))
    }
}

impl Number {
    /// Draws a value from the stream of `key`. A fixed value consumes no random number.
    pub fn draw(&self, key: &'static str, keyed: &mut impl Keyed) -> u64 {
        let number = match self {
            Number::One(number) => return *number,
            Number::Between { low, high, spread: Spread::Even } => keyed.between(key, *low, *high),
            Number::Between { low, high, spread: Spread::Wide } => {
                wide(*low, *high, |low, high| keyed.between(key, low, high))
            }
            Number::OneOf(numbers) => {
                let last = numbers.len().saturating_sub(1);
                numbers.get(keyed.between(key, 0, last as u64) as usize).copied().unwrap_or(0)
            }
        };
        keyed.drawn(key, number);
        number
    }

    /// Draws a value that is known to fit in 32 bits.
    pub(crate) fn draw_count(&self, key: &'static str, keyed: &mut impl Keyed) -> u32 {
        self.draw(key, keyed) as u32
    }
}

/// Draws log-uniformly from `low` to `high`: each power of two in the range is equally likely.
pub fn wide(low: u64, high: u64, between: impl FnOnce(u64, u64) -> u64) -> u64 {
    let octave = |number: u64| u64::from(u64::BITS - number.leading_zeros());
    let begin = |octave: u64| if octave == 0 { 0 } else { 1u64 << (octave - 1) };
    let (first, last) = (octave(low), octave(high.max(low)));
    let drawn = between(0, ((last - first + 1) << 32) - 1);
    let (octave, share) = (first + (drawn >> 32), drawn & u64::from(u32::MAX));
    let from = begin(octave).max(low);
    let to = begin(octave).saturating_mul(2).saturating_sub(1).max(from).min(high.max(low));
    from + ((u128::from(to - from + 1) * u128::from(share)) >> 32) as u64
}

/// A random source that always returns the low end of the range.
///
/// A plan that lacks a key gets the low end of that key's default range. The default range of a new setting must
/// therefore start at the value that preserves the previous behaviour, or existing plans would change their meaning.
pub(super) struct Least;

impl Random for Least {
    fn between(&mut self, low: u64, _high: u64) -> u64 {
        low
    }
}

impl Keyed for Least {
    fn between(&mut self, _key: &'static str, low: u64, _high: u64) -> u64 {
        low
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_wide_draw_stays_in_its_range(a in any::<u64>(), b in any::<u64>(), drawn in any::<u64>()) {
            let (low, high) = (a.min(b), a.max(b));
            let number = wide(low, high, |_, most| drawn % (most + 1));
            prop_assert!((low..=high).contains(&number), "{number}");
        }
    }

    #[test]
    fn each_power_of_two_is_as_likely() {
        let mut counts = [0; 8];
        for at in 0..8000u64 {
            let number = wide(1, 255, |_, most| (most / 8000) * at);
            counts[number.ilog2() as usize] += 1;
        }
        assert!(counts.iter().all(|count| (990..=1010).contains(count)), "{counts:?}");
        assert_eq!(wide(0, 0, |low, _| low), 0);
        assert_eq!(wide(9, 9, |_, high| high), 9);
        assert_eq!(wide(0, 200, |_, high| high), 200);
    }
}
