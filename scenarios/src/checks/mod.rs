//! The registry of the checks that run during a simulation. `docs/reference/guarantees.md` is generated from it.
//!
//! Each check is declared once, with its description, its id and its kind of violation. The declaration also defines a
//! constant, which the harness uses to count the check's cases and to report violations. A new check is
//! declared beside its code instead, and the registry has it in every program that links that code.
//!
//! A check has two names. People see the id, such as `raft.vote_durable`. JSON fields and the Rust API carry the long
//! name, such as `observe.vote_given_only_when_durable`, because scripts match on it. Commands accept both.

/// Declares a constant for each check, and `ALL` with their descriptions.
macro_rules! checks {
    ($(#[doc = $meaning:literal] $name:ident: $id:literal, $anomaly:ident, $rule:literal;)*) => {
        $(#[doc = $meaning] pub const $name: &str = $rule;)*

        pub(super) const ALL: &[$crate::checks::Check] = &[$($crate::checks::Check {
            id: $id,
            meaning: $meaning.trim_ascii(),
            anomaly: $crate::checks::Anomaly::$anomaly,
            rule: $rule,
        }),*];
    };
}

mod api;
mod clients;
mod cluster;
mod declaration;
pub mod kubernetes;
mod raft;
mod storage;

use std::collections::BTreeMap;
use std::sync::LazyLock;

pub use declaration::{Anomaly, Check};

#[allow(clippy::wildcard_imports, reason = "the constants share one namespace")]
pub use self::{api::*, clients::*, cluster::*, raft::*, storage::*};

/// Returns all checks.
pub fn all() -> impl Iterator<Item = &'static Check> {
    static LINKED: LazyLock<Vec<Check>> = LazyLock::new(declaration::linked);
    [raft::ALL, storage::ALL, api::ALL, clients::ALL, cluster::ALL, &LINKED].into_iter().flatten()
}

/// Returns the check with this id or long name.
pub fn find(name: &str) -> Option<&'static Check> {
    let is_long = name.starts_with("observe.");
    all().find(|check| check.id == name || is_long && long_name(check.rule) == name)
}

/// Returns the long name (`observe.…`) for a [`Check::rule`], or for the name of an invariant that a test defines.
pub fn long_name(rule: &str) -> String {
    format!("observe.{}", rule.replace(' ', "_"))
}

/// Returns the short id to display for a check, or `name` itself if the check is not in the registry.
pub fn id(name: &str) -> &str {
    find(name).map_or(name, |check| check.id)
}

/// Converts a check's id to the long name that verdicts use. Returns any other name unchanged.
pub fn in_verdict(name: &str) -> String {
    find(name).map_or_else(|| name.to_owned(), |check| long_name(check.rule))
}

/// How many cases each check has examined. A case is an occasion on which the check could have failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cases(BTreeMap<&'static str, u64>);

impl Cases {
    /// Adds to the number of cases that `check` examined. `cases` is a count, or a `bool` for zero or one.
    pub fn add(&mut self, check: &'static str, cases: impl Into<u64>) {
        let cases = cases.into();
        if cases > 0 {
            *self.0.entry(check).or_default() += cases;
        }
    }

    /// Returns each check that examined at least one case, with its count.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.0.iter().map(|(check, cases)| (*check, *cases))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_check_is_found_by_either_name_and_no_name_is_used_twice() {
        let long = "observe.vote_given_only_when_durable";
        assert_eq!((id(long), in_verdict("raft.vote_durable")), ("raft.vote_durable", long.into()));
        assert_eq!((id("session"), in_verdict("session")), ("session", "session".into()));
        let names: BTreeSet<&str> = all().flat_map(|check| [check.id, check.rule]).collect();
        assert_eq!(names.len(), 2 * all().count());
    }
}
