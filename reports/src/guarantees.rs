//! What a verdict rests on: each guarantee, what it asks, and how much it looked at.

use std::cmp::Reverse;

use mettle_scenarios::checks;
use serde::Serialize;

use crate::verdict::Verdict;

/// The observer's rules have names that begin so, and ask what the rest of the name says.
const OBSERVED: &str = "observe.";

/// A guarantee in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Examined<'a> {
    /// Its name, as a finding has it.
    pub name: &'a str,
    /// Its id.
    pub id: &'a str,
    /// What it asks.
    pub question: String,
    /// How many operations, responses, entries or moments it looked at.
    pub examined: u64,
    /// How many findings are its.
    pub found: usize,
}

/// The guarantees that had something to look at: those with findings first, then those that looked at
/// most.
pub fn examined(verdict: &Verdict) -> Vec<Examined<'_>> {
    let looked = verdict.examined.iter().filter(|(_, examined)| **examined > 0);
    let mut all: Vec<Examined<'_>> = looked
        .map(|(name, examined)| Examined {
            name,
            id: checks::id(name),
            question: question(name),
            examined: *examined,
            found: verdict.findings.iter().filter(|finding| finding.checker == *name).count(),
        })
        .collect();
    all.sort_by_key(|one| (one.found == 0, Reverse(one.examined), one.name));
    all
}

/// Whether a finding is the observer's, who looks inside the members.
pub(crate) fn is_observed(checker: &str) -> bool {
    checker.starts_with(OBSERVED)
}

fn question(name: &str) -> String {
    let own = || name.strip_prefix(OBSERVED).unwrap_or(name).replace('_', " ");
    crate::checks::meaning(name).map_or_else(own, str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[test]
    fn a_guarantee_with_a_finding_stands_first_and_one_that_saw_nothing_is_left_out() {
        let mut verdict = fixture::broken().verdict;
        verdict.findings[0].checker = "lease".to_owned();
        let names = ["observe.one_leader_per_term", "service.latency", "lease", "header"];
        verdict.examined =
            names.into_iter().zip([5, 900, 1, 0]).map(|(name, at)| (name.to_owned(), at)).collect();
        let all = examined(&verdict);
        let shown: Vec<_> = all.iter().map(|one| (one.name, one.examined, one.found)).collect();
        assert_eq!(shown, [("lease", 1, 1), (names[1], 900, 0), (names[0], 5, 0)]);
        assert_eq!(all[2].question, "one leader per term");
        assert!(all[1].question.contains("answered in time"), "{}", all[1].question);
    }
}
