//! The names of all rules that are judged while time runs.
//!
//! Each rule counts the cases that it looks at. A rule without a case has shown nothing, and leaves no count either.
//! So a sweep holds its counts against these lists.

pub mod anomaly;
mod inside;
mod outside;

/// The rules that only maintenance runs check.
pub const MAINTENANCE: [&str; 4] = [
    "a member that does not serve says why",
    "no automatic action destroys the last copy",
    "one cluster serves under one id",
    "the operator has a way out",
];

/// Every rule, in its own words.
pub fn all() -> impl Iterator<Item = &'static str> {
    inside::NAMES.iter().chain(outside::NAMES).chain(&MAINTENANCE).copied()
}

/// The name of a rule as a checker has it.
pub fn checker(rule: &str) -> String {
    format!("observe.{}", rule.replace(' ', "_"))
}

#[cfg(test)]
mod tests {
    use mettle_scenarios::planted::Bug;

    use super::*;

    #[test]
    fn each_rule_that_catches_a_planted_bug_is_listed_once() {
        let names: Vec<String> = all().map(checker).collect();
        let named = Bug::all().flat_map(Bug::checkers).filter(|it| it.starts_with("observe."));
        for name in named.map(ToString::to_string).chain(names.clone()) {
            assert_eq!(names.iter().filter(|listed| **listed == name).count(), 1, "{name}");
        }
    }
}
