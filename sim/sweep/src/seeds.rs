//! Parses and represents the value of `--seeds`.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A set of seeds, stored as ascending, non-empty ranges that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seeds(Vec<Range<u64>>);

impl Seeds {
    /// Returns all seeds in ascending order.
    pub fn all(self) -> impl Iterator<Item = u64> + Clone + Send + use<> {
        self.0.into_iter().flatten()
    }

    /// Returns the number of seeds.
    pub fn count(&self) -> u64 {
        self.0.iter().map(|range| range.end - range.start).sum()
    }

    /// Returns the smallest range that contains all seeds.
    pub fn span(&self) -> Range<u64> {
        self.0.first().map_or(0, |range| range.start)..self.0.last().map_or(0, |range| range.end)
    }

    /// Returns whether the set consists of more than one range.
    pub fn has_gaps(&self) -> bool {
        self.0.len() > 1
    }

    /// Adds one seed.
    #[must_use]
    pub fn with(mut self, seed: u64) -> Seeds {
        self.0.push(seed..seed.saturating_add(1));
        Seeds::of(self.0)
    }

    fn of(mut ranges: Vec<Range<u64>>) -> Seeds {
        ranges.retain(|range| !range.is_empty());
        ranges.sort_by_key(|range| range.start);
        ranges.dedup_by(|next, before| {
            let touches = next.start <= before.end;
            if touches {
                before.end = before.end.max(next.end);
            }
            touches
        });
        Seeds(ranges)
    }

    /// Adds `base` to every seed.
    #[must_use]
    pub(crate) fn plus(self, base: u64) -> Seeds {
        Seeds(self.0.into_iter().map(|range| base + range.start..base + range.end).collect())
    }
}

impl From<Range<u64>> for Seeds {
    fn from(range: Range<u64>) -> Seeds {
        Seeds::of(vec![range])
    }
}

impl FromStr for Seeds {
    type Err = String;

    fn from_str(text: &str) -> Result<Seeds, String> {
        text.split(',').map(|part| range(part.trim())).collect::<Result<_, _>>().map(Seeds::of)
    }
}

fn range(text: &str) -> Result<Range<u64>, String> {
    let wrong = || "expected seeds or ranges, such as 0..100 or 3,9".to_owned();
    let seed = |text: &str| text.parse::<u64>().map_err(|_| wrong());
    let after = |last| seed(last)?.checked_add(1).ok_or_else(wrong);
    let (from, to) = match text.split_once("..") {
        None => (seed(text)?, after(text)?),
        Some((from, to)) => (seed(from)?, to.strip_prefix('=').map_or_else(|| seed(to), after)?),
    };
    if from < to { Ok(from..to) } else { Err(format!("{text} is an empty range; {}", wrong())) }
}

impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let one = |range: &Range<u64>| match range.end - range.start {
            1 if self.has_gaps() => range.start.to_string(),
            _ => format!("{}..{}", range.start, range.end),
        };
        f.write_str(&self.0.iter().map(one).collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_ranges_and_lists() {
        let read =
            |text: &str| text.parse::<Seeds>().map(|seeds| (seeds.to_string(), seeds.count()));
        assert_eq!(read("0..100"), Ok(("0..100".to_owned(), 100)));
        assert_eq!(read("3..=3"), Ok(("3..4".to_owned(), 1)));
        assert_eq!(read("9,3"), Ok(("3,9".to_owned(), 2)));
        assert_eq!(read("1..5, 3, 5, 20"), Ok(("1..6,20".to_owned(), 6)));
        assert!(["9..3", "", "3,", "five"].iter().all(|text| read(text).is_err()));
    }
}
