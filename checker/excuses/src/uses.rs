//! Counts the uses of each excuse.

use std::collections::BTreeMap;
use std::fmt::Display;

use crate::scope::{Cause, Excuse, Failure};

/// Precedes the name of an excuse among a verdict's counters.
const COUNTER: &str = "excuse ";

/// How often each excuse was used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Uses(BTreeMap<&'static str, u64>);

impl Uses {
    /// Returns whether one of `causes` excuses `failure`, and counts the use if so.
    pub fn excuse(
        &mut self,
        excuse: &Excuse,
        causes: impl IntoIterator<Item = impl Into<Cause>>,
        failure: &Failure<'_>,
    ) -> bool {
        let is_covered = causes.into_iter().any(|cause| excuse.covers(&cause.into(), failure));
        if is_covered {
            *self.0.entry(excuse.name).or_default() += 1;
        }
        is_covered
    }

    pub fn of(&self, excuse: &Excuse) -> u64 {
        self.0.get(excuse.name).copied().unwrap_or(0)
    }

    pub fn merge(&mut self, other: &Uses) {
        for (name, count) in other.counts() {
            *self.0.entry(name).or_default() += count;
        }
    }

    /// Returns the name and the count of each excuse that was used.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.0.iter().map(|(name, count)| (*name, *count))
    }

    /// Returns the same as counters for a verdict's `seen`.
    pub fn counters(&self) -> impl Iterator<Item = (String, u64)> {
        self.counts().map(|(name, count)| (format!("{COUNTER}{name}"), count))
    }
}

impl FromIterator<(&'static str, u64)> for Uses {
    fn from_iter<I: IntoIterator<Item = (&'static str, u64)>>(counts: I) -> Uses {
        Uses(counts.into_iter().collect())
    }
}

/// Returns the name and the count of each excuse in a verdict's `seen`.
pub fn counted(seen: &BTreeMap<String, u64>) -> impl Iterator<Item = (&str, u64)> {
    seen.iter().filter_map(|(name, count)| Some((name.strip_prefix(COUNTER)?, *count)))
}

/// Formats counts as `late_timers ×2, full_disk ×1`. Returns `None` if there are none.
pub fn listed(counts: impl IntoIterator<Item = (impl Display, impl Display)>) -> Option<String> {
    let all: Vec<_> = counts.into_iter().map(|(name, count)| format!("{name} ×{count}")).collect();
    (!all.is_empty()).then(|| all.join(", "))
}
