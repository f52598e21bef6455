//! A complete check, as a template for new ones. Only this crate's tests include it.

use mettle_platform::hook::Fact;
use mettle_scenarios::declare_checks;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};

declare_checks! {
    /// A member is elected in ascending terms.
    TERMS_ASCEND: "example.terms_ascend", Protocol, "terms of a leader ascend";
}

/// The term in which the member was last elected.
#[derive(Debug, Default)]
struct TermsAscend(Option<u64>);

register!(TermsAscend, Process);

impl Check for TermsAscend {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Fact(Fact::BecameLeader { term }) = event else { return None };
        let before = self.0.replace(term)?;
        at.cases.add(TERMS_ASCEND, true);
        report_if(term <= before, TERMS_ASCEND, || {
            format!("{} was elected in term {term} after term {before}", at.member)
        })
    }
}

#[cfg(test)]
mod tests {
    use mettle_scenarios::checks;

    use super::*;
    use crate::fixture::Fixture;

    #[test]
    fn one_file_makes_a_check_run_and_names_it() {
        let mut run = Fixture::new();
        assert_eq!(run.facts(&[2, 3, 3].map(|term| Fact::BecameLeader { term })), [TERMS_ASCEND]);
        assert_eq!(run.rules.examined()[TERMS_ASCEND], 2);
        let check = checks::find(&checks::long_name(TERMS_ASCEND)).unwrap();
        assert_eq!(
            (check.id, check.meaning),
            ("example.terms_ascend", "A member is elected in ascending terms.")
        );
    }
}
