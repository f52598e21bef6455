//! Counts the runs that matched each entry of a list of known failures.

use mettle_page::verdict::Row;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Failure;

/// The entries that applied to a sweep's server, each with its runs and their lowest seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownRuns(BTreeMap<String, Option<Failure>>);

impl KnownRuns {
    /// Adds an entry, with the runs that matched it, if any did.
    pub fn add(&mut self, name: &str, runs: Option<Failure>) {
        let sum = self.0.entry(name.to_owned()).or_default();
        let all = sum.take().into_iter().chain(runs);
        *sum = all.reduce(|a, b| {
            let count = a.count + b.count;
            Failure { count, ..std::cmp::min_by_key(a, b, |it| (it.first_seed, it.repro.clone())) }
        });
    }

    /// Adds the runs of another shard.
    pub fn merge(&mut self, other: KnownRuns) {
        other.0.into_iter().for_each(|(name, runs)| self.add(&name, runs));
    }

    pub(super) fn matched(&self) -> impl Iterator<Item = (&str, &Failure)> {
        self.0.iter().filter_map(|(name, runs)| Some((name.as_str(), runs.as_ref()?)))
    }

    /// Returns how often a run has matched an entry.
    pub fn runs(&self) -> u64 {
        self.matched().map(|(_, it)| it.count).sum()
    }

    pub(super) fn warning(&self) -> Option<String> {
        let unmatched: Vec<&str> =
            self.0.iter().filter(|it| it.1.is_none()).map(|it| it.0.as_str()).collect();
        (!unmatched.is_empty()).then(|| {
            format!(
                "warning: no run matched these known failures, which may be fixed or rare: {}",
                unmatched.join(", ")
            )
        })
    }

    /// Returns the rows of a verdict: the runs of each entry, and a warning of those without any.
    pub fn rows(&self) -> Vec<Row> {
        let matched: Vec<String> =
            self.matched().map(|(name, it)| format!("{name} ×{}", it.count)).collect();
        let counts = (!matched.is_empty())
            .then(|| format!("runs with a known failure: {}", matched.join(", ")));
        counts.into_iter().chain(self.warning()).map(|text| ("known", text)).collect()
    }
}
