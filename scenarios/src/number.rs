//! Integer settings in a scenario: a value such as `8`, a range such as `"1..40"`, or a list such as `[1, 3, 5]`.

use std::fmt;

/// An integer setting that is either fixed or drawn at random for each seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Number {
    /// A fixed value.
    One(u64),
    /// A value from `low` to `high`, inclusive.
    Between {
        /// The minimum.
        low: u64,
        /// The maximum.
        high: u64,
        /// The distribution over the range.
        spread: Spread,
    },
    /// A value chosen uniformly from a list.
    OneOf(Vec<u64>),
}

/// The distribution of random values in a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spread {
    /// Uniform.
    Even,
    /// Log-uniform: each power of two is equally likely, so small values are as common as large ones.
    Wide,
}

impl Number {
    /// Parses a range such as `1..40`.
    pub(crate) fn range(text: &str, spread: Spread) -> Result<Number, String> {
        let (low, high) =
            text.split_once("..").ok_or_else(|| format!("`{text}` is not a range"))?;
        let end = |text: &str| {
            let text = text.trim();
            text.parse::<u64>().map_err(|_| format!("`{text}` is not a whole number"))
        };
        Number::between(end(low)?, end(high)?, spread)
    }

    /// Parses a size such as `200KiB`, or a range such as `0B..1MiB`.
    pub(crate) fn bytes(text: &str) -> Result<Number, String> {
        match text.split_once("..") {
            None => bytes(text).map(Number::One),
            Some((low, high)) => Number::between(bytes(low)?, bytes(high)?, Spread::Wide),
        }
    }

    fn between(low: u64, high: u64, spread: Spread) -> Result<Number, String> {
        match low.cmp(&high) {
            std::cmp::Ordering::Less => Ok(Number::Between { low, high, spread }),
            std::cmp::Ordering::Equal => Ok(Number::One(low)),
            std::cmp::Ordering::Greater => {
                Err(format!("reversed range: {low} is greater than {high}"))
            }
        }
    }

    /// Returns the smallest possible value.
    pub fn least(&self) -> u64 {
        match self {
            Number::One(number) | Number::Between { low: number, .. } => *number,
            Number::OneOf(numbers) => numbers.iter().copied().min().unwrap_or(0),
        }
    }

    /// Returns the largest possible value.
    pub fn most(&self) -> u64 {
        match self {
            Number::One(number) | Number::Between { high: number, .. } => *number,
            Number::OneOf(numbers) => numbers.iter().copied().max().unwrap_or(0),
        }
    }

    /// Returns whether this is a range or list rather than a fixed value.
    pub fn is_open(&self) -> bool {
        !matches!(self, Number::One(_))
    }

    /// Restricts the possible values to `low..=high`. Returns `None` if no value remains.
    pub fn within(&self, low: u64, high: u64) -> Option<Number> {
        match self {
            Number::One(number) => (low..=high).contains(number).then_some(Number::One(*number)),
            Number::Between { low: from, high: to, spread } => {
                let (low, high) = ((*from).max(low), (*to).min(high));
                (low <= high).then_some(Number::Between { low, high, spread: *spread })
            }
            Number::OneOf(numbers) => {
                let inside = numbers.iter().copied().filter(|number| (low..=high).contains(number));
                let numbers: Vec<u64> = inside.collect();
                (!numbers.is_empty()).then_some(Number::OneOf(numbers))
            }
        }
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Number::One(number) => number.fmt(f),
            Number::Between { low, high, .. } => write!(f, "{low}..{high}"),
            Number::OneOf(numbers) => {
                let words: Vec<String> = numbers.iter().map(u64::to_string).collect();
                f.write_str(&words.join(" or "))
            }
        }
    }
}

/// Size units, each with its size in bytes.
pub(crate) const UNITS: [(&str, u64); 3] = [("B", 1), ("KiB", 1 << 10), ("MiB", 1 << 20)];

fn bytes(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let digits = text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len();
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().map_err(|_| format!("`{text}` is not a size"))?;
    let unit = UNITS.into_iter().find(|(word, _)| *word == unit.trim());
    let length = unit.ok_or_else(|| format!("`{text}` has a missing or unknown unit"))?.1;
    number.checked_mul(length).ok_or_else(|| format!("`{text}` is too large"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_parse_and_invalid_ones_are_rejected() {
        let even = |text| Number::range(text, Spread::Even);
        let between = Number::Between { low: 1, high: 40, spread: Spread::Even };
        assert_eq!(even("1..40"), Ok(between.clone()));
        assert_eq!(even(" 1 .. 40 "), Ok(between));
        assert_eq!(even("7..7"), Ok(Number::One(7)));
        for (text, expected) in [
            ("40..1", "reversed range: 40 is greater than 1"),
            ("1..x", "`x` is not a whole number"),
            ("..4", "`` is not a whole number"),
            ("-1..4", "`-1` is not a whole number"),
            ("seven", "`seven` is not a range"),
        ] {
            assert_eq!(even(text), Err(expected.to_owned()));
        }
    }

    #[test]
    fn sizes_are_read_with_their_units() {
        assert_eq!(Number::bytes("200KiB"), Ok(Number::One(200 << 10)));
        let range = Number::Between { low: 0, high: 1 << 20, spread: Spread::Wide };
        assert_eq!(Number::bytes("0B..1MiB"), Ok(range));
        for (text, expected) in [
            ("200", "`200` has a missing or unknown unit"),
            ("2kb", "`2kb` has a missing or unknown unit"),
            ("much", "`much` is not a size"),
            ("2KiB..1KiB", "reversed range: 2048 is greater than 1024"),
        ] {
            assert_eq!(Number::bytes(text), Err(expected.to_owned()));
        }
    }

    #[test]
    fn a_number_is_narrowed_to_what_is_possible() {
        let range = Number::Between { low: 5, high: 20, spread: Spread::Wide };
        let narrow = Number::Between { low: 8, high: 20, spread: Spread::Wide };
        assert_eq!(range.within(8, 100), Some(narrow));
        assert_eq!(range.within(21, 100), None);
        let list = Number::OneOf(vec![1, 3, 5]);
        assert_eq!(list.within(2, 9), Some(Number::OneOf(vec![3, 5])));
        assert_eq!(list.within(6, 9), None);
        assert_eq!(
            (Number::One(4).within(4, 4), Number::One(4).within(5, 9)),
            (Some(Number::One(4)), None)
        );
        assert_eq!((list.least(), list.most(), range.least(), range.most()), (1, 5, 5, 20));
        assert!(list.is_open() && range.is_open() && !Number::One(4).is_open());
    }
}
