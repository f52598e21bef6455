//! Plays a case of the Raft core under the observer's checks, and shrinks it if it fails.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use mettle_observe::core_cases::{CORE_CASES, observe};
use mettle_reports::verdict::{Bucket, Finding, Status};
use mettle_server::consensus::testbed::Case;

/// The most candidates that shrinking tries. They take a few seconds.
const CANDIDATES_MAX: usize = 2000;

/// A check and its message.
type Violation = (&'static str, String);

/// Returns the violation of the case that `seed` draws, with the events that it needs.
pub(super) fn test(seed: u64, examined: &mut BTreeMap<&'static str, u64>) -> Option<Violation> {
    let case = Case::draw(seed);
    let violation = play(&case, examined)?;
    let before = case.parts();
    let (case, (rule, reason)) = shrink(case, violation);
    let reason = reason.replace('\n', "; ");
    let after = case.parts();
    Some((
        rule,
        format!("{reason}; in the Raft core alone, shrunk from {before} to {after} events: {case}"),
    ))
}

fn play(case: &Case, examined: &mut BTreeMap<&'static str, u64>) -> Option<Violation> {
    let mut panic = None;
    let observed =
        observe(|| panic = catch_unwind(AssertUnwindSafe(|| case.play())).err(), examined);
    // A panic ends the case, so what the observer found came first.
    observed.map(|violation| (violation.rule, violation.reason)).or_else(|| {
        let panic = panic?;
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        Some((CORE_CASES, text.or(panic.downcast_ref::<String>().cloned()).unwrap_or_default()))
    })
}

fn bucket((rule, reason): &Violation) -> Bucket {
    let (checker, reason) = ((*rule).to_owned(), reason.clone());
    Bucket::of(&Finding::new(Status::Broken, &checker, reason))
}

/// Removes ever shorter stretches of events, while the case fails in the same way.
fn shrink(mut case: Case, mut violation: Violation) -> (Case, Violation) {
    let wanted = bucket(&violation);
    let mut length = case.parts().div_ceil(2);
    let mut candidates = 0..CANDIDATES_MAX;
    while length > 0 {
        let before = case.parts();
        let mut start = 0;
        while start < case.parts() && candidates.next().is_some() {
            let candidate = case.without(start..start + length);
            match play(&candidate, &mut BTreeMap::new()).filter(|found| bucket(found) == wanted) {
                Some(found) => (case, violation) = (candidate, found),
                None => start += length,
            }
        }
        // Removing one event can make an earlier one unnecessary.
        if length > 1 || case.parts() == before {
            length /= 2;
        }
    }
    (case, violation)
}
