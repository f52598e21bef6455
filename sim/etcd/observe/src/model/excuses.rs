//! The cluster model's access to the table of excuses.

use std::ops::RangeInclusive;

use mettle_excuses::{Cause, Excuse, Failure, Uses};
use mettle_plans::impairment::Impairment;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::Model;

impl Model {
    /// Returns whether one of `causes` excuses `failure`. The verdict counts it if so.
    pub fn excuse(
        &self,
        excuse: &Excuse,
        causes: impl IntoIterator<Item = impl Into<Cause>>,
        failure: &Failure<'_>,
    ) -> bool {
        // The iterator may read the model.
        let causes: Vec<Cause> = causes.into_iter().map(Into::into).collect();
        self.state().excuses.excuse(excuse, causes, failure)
    }

    /// Returns whether an impairment of one of these `kinds` excuses that a member broke a run-time check's `rule`.
    pub fn excuses_rule(
        &self,
        excuse: &Excuse,
        kinds: &[Impairment],
        (member, time): (Member, RangeInclusive<u64>),
        rule: &str,
    ) -> bool {
        let causes = kinds.iter().flat_map(|kind| self.periods(*kind));
        self.is_any_impaired(kinds, 0)
            && self.excuse(excuse, causes, &Failure::new(member, time, id_of(rule)))
    }

    /// Returns whether a cause that these members have now excuses that `member` broke `rule`. 0 is the whole cluster.
    pub fn excuses_now(
        &self,
        excuse: &Excuse,
        with_cause: impl IntoIterator<Item = impl Into<u64>>,
        member: impl Into<u64>,
        rule: &str,
    ) -> bool {
        let mut causes = with_cause.into_iter().map(|it| (it, 0..u64::MAX)).peekable();
        causes.peek().is_some() && self.excuse(excuse, causes, &Failure::at(member, 0, id_of(rule)))
    }

    /// Adds uses that were counted elsewhere.
    pub fn add_excuses(&self, uses: &Uses) {
        self.state().excuses.merge(uses);
    }

    pub fn excuses(&self) -> Uses {
        self.state().excuses.clone()
    }
}

/// Returns the id of the run-time check with this rule, which is how the table names it.
pub fn id_of(rule: &str) -> &str {
    checks::all().find(|check| check.rule == rule).map_or(rule, |check| check.id)
}
