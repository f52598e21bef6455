//! Finds the faults that caused a failure, by rerunning without those that had started when it became inevitable.
//!
//! Later faults are omitted from all these runs. Otherwise a later power loss, for example, could have the same effect
//! as the removed one.
//!
//! Most faults are irrelevant, so they are removed in groups. A group is bisected only if removing it lets some
//! continuation avoid the failure. The faults that remain may only shift the timing, which [`timing`] tests.

use mettle_scenarios::Plan;
use mettle_scenarios::kinds::shipped::shapes_the_end;

use super::{AnalyzedFault, Continuations, Sample, all_fail, timing};
use crate::shrink::{FaultActivation, without};

/// Determines, for each fault that fired by `until_ns`, whether every continuation still fails without it. Returns the
/// analyzed faults, and the number of those skipped because time ran out.
pub(super) fn asked<C: Continuations>(
    plan: &Plan,
    strikes: &[FaultActivation],
    until_ns: u64,
    jump_ns: u64,
    futures: &mut C,
) -> Result<(Vec<AnalyzedFault>, usize), C::Error> {
    let mut asked = Vec::new();
    let tests =
        crate::planner::directed_tests(plan).into_iter().map(|test| (test.id(), test.name()));
    let faults = plan.faults.iter().map(|it| (it.id, it.fault.word()));
    for (id, name) in faults.filter(|(_, name)| !shapes_the_end(name)).chain(tests) {
        let struck = strikes.iter().find(|strike| strike.id == id);
        let Some(strike) = struck.filter(|strike| strike.start_ns <= until_ns) else { continue };
        asked.push(AnalyzedFault {
            id,
            name: name.to_owned(),
            target: strike.sides.as_ref().unwrap_or(&strike.target).clone(),
            start_ns: strike.start_ns,
            decided: None,
        });
    }
    asked.sort_by_key(|fault| (fault.start_ns, fault.id));
    // An irrelevant fault stays removed, so that it cannot stand in for a cause later.
    let mut plan = plan.clone();
    decide(&mut asked, &mut |ids| {
        let smaller = without(&plan, ids);
        let fails = all_fail(futures, &smaller, until_ns, Sample::All)?;
        if fails == Some(true) {
            plan = smaller;
        }
        Ok(fails)
    })?;
    let struck = asked.len();
    asked.retain(|fault| fault.decided.is_some());
    let not_asked = struck - asked.len();
    timing::confirm(&mut asked, futures.number(), jump_ns, |ids, variation| {
        let plan = Plan { seed: plan.seed.wrapping_add(variation), ..without(&plan, ids) };
        Ok(futures.count(&plan, until_ns, 1, |_| true)?.map(|failing| failing > 0))
    })?;
    Ok((asked, not_asked))
}

/// Returns whether every continuation fails without the faults with these ids, or `None` if time ran out.
type Fails<'a, E> = dyn FnMut(&[u32]) -> Result<Option<bool>, E> + 'a;

/// Sets `decided` on each fault by recursive bisection.
fn decide<E>(faults: &mut [AnalyzedFault], fails: &mut Fails<'_, E>) -> Result<(), E> {
    let ids: Vec<u32> = faults.iter().map(|fault| fault.id).collect();
    if ids.is_empty() {
        return Ok(());
    }
    let Some(fails_without) = fails(&ids)? else { return Ok(()) };
    if fails_without || faults.len() == 1 {
        for fault in faults {
            fault.decided = Some(!fails_without);
        }
        return Ok(());
    }
    let (first, second) = faults.split_at_mut(ids.len() / 2);
    decide(first, fails)?;
    decide(second, fails)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causal_faults_are_found_with_few_runs() {
        let fault = |id| AnalyzedFault {
            id,
            name: String::new(),
            target: String::new(),
            start_ns: 0,
            decided: None,
        };
        let mut faults: Vec<AnalyzedFault> = (0..64).map(fault).collect();
        let mut calls = 0;
        let mut fails = |ids: &[u32]| {
            calls += 1;
            Ok::<_, ()>(Some(!ids.contains(&9) && !ids.contains(&50)))
        };
        decide(&mut faults, &mut fails).unwrap();
        let decided: Vec<u32> =
            faults.iter().filter(|it| it.decided == Some(true)).map(|it| it.id).collect();
        assert_eq!(decided, [9, 50]);
        assert!(calls <= 25, "{calls}");
    }
}
