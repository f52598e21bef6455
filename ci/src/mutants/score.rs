//! The result of a measurement: how many mutants were caught, and which harmful ones were not.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::runs::Class;
use super::sample::{Label, Mutant};

/// The results of some mutants, each named by its number, place and change.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Score {
    /// The number of mutants tested. It is 0 in the records of versions without labels.
    pub(crate) tested: usize,
    /// The number that a swarm caught.
    caught: usize,
    caught_by_tests: usize,
    /// All survivors, by what the swarms saw of them.
    survivors: BTreeMap<Class, Vec<String>>,
    /// The survivors that are labelled harmful, or have no label.
    pub(crate) harmful: Vec<String>,
    cost_only: Vec<String>,
    equivalent: Vec<String>,
    untested: Vec<String>,
}

impl Score {
    pub(super) fn untested(name: String) -> Score {
        Score { untested: vec![name], ..Score::default() }
    }

    pub(super) fn caught(is_by_test: bool) -> Score {
        let (caught, caught_by_tests) = ((!is_by_test).into(), is_by_test.into());
        Score { tested: 1, caught, caught_by_tests, ..Score::default() }
    }

    pub(super) fn survivor(name: &str, class: Class, mutant: &Mutant) -> Score {
        let survivors = [(class, vec![name.to_owned()])].into();
        let mut score = Score { tested: 1, survivors, ..Score::default() };
        let list = match mutant.label {
            None | Some(Label::Harmful) => &mut score.harmful,
            Some(Label::CostOnly) => &mut score.cost_only,
            Some(Label::Equivalent) => &mut score.equivalent,
        };
        let reason = mutant.reason.as_deref().unwrap_or("UNLABELLED");
        list.push(format!("{name} ({}). {reason}", class.name()));
        score
    }

    pub(crate) fn add(&mut self, other: Score) {
        self.tested += other.tested;
        self.caught += other.caught;
        self.caught_by_tests += other.caught_by_tests;
        for (class, mutants) in other.survivors {
            self.survivors.entry(class).or_default().extend(mutants);
        }
        self.harmful.extend(other.harmful);
        self.cost_only.extend(other.cost_only);
        self.equivalent.extend(other.equivalent);
        self.untested.extend(other.untested);
    }

    /// Returns the mutants that were not caught, in titled lists. Empty lists are left out.
    pub(crate) fn lists(&self) -> impl Iterator<Item = (&'static str, &Vec<String>)> {
        let lists = [&self.harmful, &self.cost_only, &self.equivalent, &self.untested];
        let titles = ["harmful", "cost only", "equivalent", "not tested"];
        titles.into_iter().zip(lists).filter(|(_, mutants)| !mutants.is_empty())
    }

    pub(crate) fn summary(&self) -> String {
        let Score { tested, caught, caught_by_tests, .. } = self;
        let [harmful, cost_only, equivalent, untested] =
            [&self.harmful, &self.cost_only, &self.equivalent, &self.untested].map(Vec::len);
        format!(
            "harmful survivors: {harmful} of {tested}; {cost_only} cost only; {equivalent} equivalent; \
             {caught} caught by swarms and {caught_by_tests} by unit tests; {untested} not tested"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_survivor_is_harmful_unless_its_label_says_otherwise() {
        let mut score = Score::untested("gone".into());
        score.add(Score::caught(true));
        for label in [None, Some(Label::Harmful), Some(Label::CostOnly)] {
            let mutant =
                Mutant { label, reason: label.map(|_| "Why.".into()), ..Mutant::default() };
            score.add(Score::survivor("a", Class::SameHash, &mutant));
        }
        assert_eq!(score.harmful, ["a (same event hash). UNLABELLED", "a (same event hash). Why."]);
        assert_eq!(
            score.summary(),
            "harmful survivors: 2 of 4; 1 cost only; 0 equivalent; 0 caught by swarms and 1 by unit tests; \
             1 not tested"
        );
        let json = serde_json::to_string(&score).unwrap();
        assert_eq!(serde_json::from_str::<Score>(&json).unwrap(), score);
    }
}
