//! Tests of the search, with a predicate on the plan in place of a simulation.

use std::cell::Cell;
use std::collections::BTreeSet;

use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;
use mettle_scenarios::tape::{Step, StepName, StepPurpose, Tape};
use mettle_scenarios::time::SECOND;
use proptest::prelude::*;

use super::Found;
use super::part::{Steps, defaults};
use super::search::{Candidate, Evaluator, Hit, Part as _, Search, Smallest, Stop};
use super::*;

/// Treats a plan as failing if the predicate `fails` holds for it.
struct Condition<F> {
    fails: F,
    tried: usize,
}

impl<F: Fn(&Plan) -> bool> Evaluator for Condition<F> {
    fn first(
        &mut self,
        candidates: usize,
        plan: Candidate<'_>,
        _: Option<u64>,
    ) -> Result<Option<Hit>, Stop> {
        for place in 0..candidates {
            self.tried += 1;
            if let Some(plan) = plan(place).filter(&self.fails) {
                return Ok(Some(Hit { place, smallest: smallest(plan) }));
            }
        }
        Ok(None)
    }
}

fn smallest(plan: Plan) -> Smallest {
    Smallest { plan, found: Found::default() }
}

fn bucket() -> Bucket {
    Bucket { checker: "x".to_owned(), clause: String::new() }
}

fn step(number: u64) -> Step {
    Step {
        name: StepName { client: 1 + (number % 4) as u16, lane: 0, ordinal: number },
        member: 1 + (number % 3) as u32,
        at_ns: number * 20_000_000,
        deadline_ns: SECOND,
        hurried: false,
        abandoned_ns: None,
        aim: StepPurpose::Answer,
        op: "put".to_owned(),
        request: serde_json::Value::Null,
    }
}

/// Returns a plan with 20 faults and 1000 operations in 20 s.
fn plan() -> Plan {
    let text = "title = 't'\nwhy = 'w'\n[cluster]\n[traffic]\nduration = '20s'\n[[fault]]\n\
                kind = 'kill'\nat = '500ms'\nfor = '400ms'\nevery = '900ms'\ntimes = 20\n";
    let scenario = mettle_scenarios::parse("x", "x", text, &[]).unwrap();
    let plan = crate::planner::plan(&scenario, 7, &[], &[]);
    assert_eq!(plan.faults.len(), 20);
    let tape = Tape { steps: (0..1000).map(step).collect(), ..Tape::default() };
    Plan { tape: Some(tape), ..plan }
}

/// Returns the plan's fault ids and operation numbers.
fn left(plan: &Plan) -> (BTreeSet<u32>, BTreeSet<u64>) {
    let steps = plan.tape.iter().flat_map(|tape| &tape.steps);
    (
        plan.faults.iter().map(|fault| fault.id).collect(),
        steps.map(|step| step.name.ordinal).collect(),
    )
}

fn shrunk(fails: impl Fn(&Plan) -> bool) -> (Plan, usize) {
    let mut evaluator = Condition { fails, tried: 0 };
    let mut search = Search::new(smallest(plan()), &mut evaluator);
    strategy::shrink(&mut search, &bucket()).unwrap();
    (search.smallest.plan, evaluator.tried)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    #[test]
    fn exactly_the_needed_elements_remain(
        faults in proptest::collection::btree_set(1000u32..1020, 0..4),
        steps in proptest::collection::btree_set(0u64..1000, 0..12),
    ) {
        let (plan, tried) = shrunk(|plan| {
            let left = left(plan);
            left.0.is_superset(&faults) && left.1.is_superset(&steps)
        });
        prop_assert_eq!(left(&plan), (faults, steps));
        prop_assert!(tried < 900, "{}", tried);
        prop_assert!(plan.duration_ns < 2 * SECOND, "idle time remains: {}", plan.duration_ns);
        prop_assert_eq!((plan.members, plan.traffic.evidence), (1, false));
    }
}

#[test]
fn no_candidate_runs_long_after_an_early_failure() {
    let longest_ns = Cell::new(0);
    let fails = |plan: &Plan| {
        longest_ns.set(longest_ns.get().max(plan.duration_ns));
        left(plan).1.contains(&3)
    };
    let mut evaluator = Condition { fails, tried: 0 };
    let found = Found { at_ns: Some(SECOND / 2), ..Found::default() };
    let mut search = Search::new(Smallest { plan: plan(), found }, &mut evaluator);
    strategy::shrink(&mut search, &bucket()).unwrap();
    assert_eq!(left(&search.smallest.plan), (BTreeSet::new(), BTreeSet::from([3])));
    assert_eq!(longest_ns.get(), 2 * SECOND);
}

#[test]
fn operations_are_removed_in_bulk_before_faults() {
    let busy = Cell::new(0);
    let count = |plan: &Plan| {
        let (faults, steps) = left(plan);
        busy.set(busy.get() + usize::from(steps.len() > 500));
        (faults, steps)
    };
    let (plan, _) = shrunk(|plan| {
        let (faults, steps) = count(plan);
        faults.contains(&1007) && steps.contains(&990)
    });
    assert_eq!(left(&plan), ([1007].into(), [990].into()));
    assert!(busy.get() <= 12, "the last second is enough, found after {} busy runs", busy.get());
    busy.set(0);
    let (plan, _) = shrunk(|plan| {
        let (faults, steps) = count(plan);
        faults.contains(&1007) && steps.is_superset(&[10, 990].into())
    });
    assert_eq!(left(&plan), ([1007].into(), [10, 990].into()));
    assert!(busy.get() <= 24, "large chunks must go first: {} busy runs", busy.get());
}

#[test]
fn one_of_several_causes_is_left() {
    let (plan, _) = shrunk(|plan| {
        let (faults, steps) = left(plan);
        faults.len() >= 3 && steps.iter().filter(|step| **step % 7 == 0).count() >= 5
    });
    let (faults, steps) = left(&plan);
    assert_eq!((faults.len(), steps.len()), (3, 5));
}

#[test]
fn an_early_fault_needs_no_operations_to_keep_the_disk_busy() {
    let (plan, _) = shrunk(|plan| {
        let (_, steps) = left(plan);
        let last_ns = plan.tape.iter().flat_map(|tape| &tape.steps).map(|step| step.at_ns).max();
        let Some((fault, last_ns)) = plan.faults.last().zip(last_ns) else { return false };
        fault.at_ns > last_ns && (steps.len() >= 9 || fault.at_ns - last_ns < 20_000_000)
    });
    let (faults, steps) = left(&plan);
    assert_eq!((faults.len(), steps.len()), (1, 1));
}

#[test]
fn irrelevant_settings_are_reset_to_defaults() {
    let mut begin = plan();
    begin.traffic.weights.malformed = 9;
    begin.limits.inbox_events = 3;
    begin.cluster.election_ms = 700;
    let mut evaluator =
        Condition { fails: |plan: &Plan| plan.cluster.election_ms < 1000, tried: 0 };
    let mut search = Search::new(smallest(begin), &mut evaluator);
    strategy::shrink(&mut search, &bucket()).unwrap();
    let plan = search.smallest.plan;
    assert_eq!(plan.cluster.election_ms, 700);
    assert_eq!(
        (plan.limits, plan.traffic.weights),
        (defaults(7).limits, defaults(7).traffic.weights)
    );
}

/// A truncated run fails if it has step 990; a full run also needs step 980.
#[derive(Default)]
struct Misleading {
    whole_and_busy: usize,
}

impl Evaluator for Misleading {
    fn first(
        &mut self,
        candidates: usize,
        plan: Candidate<'_>,
        beyond_ns: Option<u64>,
    ) -> Result<Option<Hit>, Stop> {
        for (place, plan) in (0..candidates).filter_map(|place| Some((place, plan(place)?))) {
            let (_, steps) = left(&plan);
            self.whole_and_busy += usize::from(beyond_ns.is_none() && steps.len() > 500);
            if steps.contains(&990) && (beyond_ns.is_some() || steps.contains(&980)) {
                return Ok(Some(Hit { place, smallest: timed(plan) }));
            }
        }
        Ok(None)
    }
}

/// Wraps a plan whose failure is detected at the end of its traffic.
fn timed(plan: Plan) -> Smallest {
    Smallest { found: Found { at_ns: Some(plan.duration_ns), ..Found::default() }, plan }
}

#[test]
fn the_result_fails_as_a_full_run() {
    let mut evaluator = Misleading::default();
    let mut search = Search::new(timed(plan()), &mut evaluator);
    strategy::shrink(&mut search, &bucket()).unwrap();
    assert_eq!(left(&search.smallest.plan), ([].into(), [980, 990].into()));
    assert!(evaluator.whole_and_busy <= 2, "fell back too far: {}", evaluator.whole_and_busy);
}

#[test]
fn a_race_that_is_lost_with_one_seed_is_won_with_another() {
    let whole = plan();
    let (plan, _) = shrunk(|plan| {
        let (faults, _) = left(plan);
        let wins = plan.seed % 4 == 1 || (plan.faults == whole.faults && plan.tape == whole.tape);
        wins && faults.contains(&1007)
    });
    assert_eq!((left(&plan), plan.seed), (([1007].into(), [].into()), 9));
}

#[test]
fn fallbacks_are_few_and_end_at_the_first_plan() {
    let mut evaluator = Condition { fails: |_: &Plan| true, tried: 0 };
    let mut search = Search::new(timed(plan()), &mut evaluator);
    search.cut_runs_short(SECOND);
    for _ in 0..900 {
        search.take(1, |from, _| Steps.without(from, 0..1)).unwrap();
    }
    let steps = |search: &Search<'_>| -> Vec<usize> {
        search.fallbacks().iter().map(|earlier| Steps.count(earlier)).collect()
    };
    assert_eq!(steps(&search), [100, 106, 234, 489, 1000]);
    search.make_runs_whole().unwrap();
    assert_eq!(steps(&search), [100]);
}

/// A check that examines only full runs. Counts the runs that were cut short.
struct NeedsFullRun(usize);

impl Evaluator for NeedsFullRun {
    fn first(
        &mut self,
        candidates: usize,
        plan: Candidate<'_>,
        beyond_ns: Option<u64>,
    ) -> Result<Option<Hit>, Stop> {
        if beyond_ns.is_some() {
            self.0 += candidates;
            return Ok(None);
        }
        Ok((0..candidates).find_map(|place| Some(Hit { place, smallest: timed(plan(place)?) })))
    }
}

#[test]
fn a_check_that_needs_a_full_run_gets_one_and_unneeded_features_go() {
    let (mut begin, mut evaluator) = (plan(), NeedsFullRun(0));
    (begin.traffic.access, begin.cluster.arbiter) = (true, 1);
    let mut search = Search::new(timed(begin), &mut evaluator);
    strategy::shrink(&mut search, &bucket()).unwrap();
    let plan = search.smallest.plan;
    assert_eq!((plan.faults.len(), plan.traffic.access, plan.members), (0, false, 1));
    // Four runs try the plan with fewer faults, and three show that a shortened run passes.
    assert_eq!(evaluator.0, 7);
}
