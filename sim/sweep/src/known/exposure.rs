//! Sums what the known failures cost a sweep: how often each matched beside its limit, and what was left unchecked.

use std::collections::BTreeMap;

use mettle_checker::display::count;
use mettle_reports::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::{ALLOWANCE, COUNTER, UNCHECKED};

/// What the known failures of many runs may hide.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Exposure {
    /// The entries that have `max_percent_of_runs`.
    rates: BTreeMap<String, Rate>,
    /// The runs in which a match stopped a check.
    unchecked_runs: u64,
    /// The number of those runs for each check.
    unchecked: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Rate {
    runs: u64,
    matched: u64,
    /// The sum of each run's percentage.
    allowance: u64,
}

impl Rate {
    /// One more run than the percentage, so that a short sweep does not fail by chance.
    fn allowed(self) -> u64 {
        1 + self.allowance / 100
    }
}

impl Exposure {
    pub fn add(&mut self, verdict: &Verdict) {
        let rates = verdict.seen.iter().filter_map(|(counter, percent)| {
            let name = counter.strip_prefix(ALLOWANCE)?;
            let matches = verdict.seen.get(&format!("{COUNTER}{name}")).copied().unwrap_or(0);
            Some((name.to_owned(), Rate { runs: 1, matched: matches.min(1), allowance: *percent }))
        });
        let stopped = verdict.not_checked().find_map(|note| note.strip_prefix(UNCHECKED));
        let checks = stopped.into_iter().flat_map(|list| list.split(", "));
        self.merge(Exposure {
            rates: rates.collect(),
            unchecked_runs: stopped.is_some().into(),
            unchecked: checks.map(|check| (check.to_owned(), 1)).collect(),
        });
    }

    /// Adds the runs of another shard.
    pub fn merge(&mut self, other: Exposure) {
        for (name, rate) in other.rates {
            let sum = self.rates.entry(name).or_default();
            sum.runs += rate.runs;
            sum.matched += rate.matched;
            sum.allowance += rate.allowance;
        }
        self.unchecked_runs += other.unchecked_runs;
        for (check, runs) in other.unchecked {
            *self.unchecked.entry(check).or_default() += runs;
        }
    }

    /// Describes the entries that matched more runs than they may. The sweep is broken if there are any.
    pub fn excess(&self) -> Option<String> {
        let exceeded = self.rates.iter().filter(|(_, rate)| rate.matched > rate.allowed());
        let exceeded: Vec<String> = exceeded
            .map(|(name, rate)| {
                format!(
                    "{name} in {} of {} runs (at most {})",
                    rate.matched,
                    rate.runs,
                    rate.allowed()
                )
            })
            .collect();
        (!exceeded.is_empty()).then(|| {
            format!("a known failure is too frequent to be only that bug: {}", exceeded.join(", "))
        })
    }

    /// Returns lines for the terminal: what was not checked, and the [`Exposure::excess`].
    pub fn lines(&self) -> Vec<String> {
        let unchecked = mettle_excuses::listed(&self.unchecked).map(|checks| {
            let runs = count(self.unchecked_runs as usize, "run");
            format!("not checked in {runs}: {UNCHECKED}{checks}")
        });
        unchecked.into_iter().chain(self.excess().map(|why| format!("broken: {why}"))).collect()
    }
}
