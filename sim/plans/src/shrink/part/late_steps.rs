//! Reductions for a failure after the history: remove tests of the epilogue, steps of drills, and the traffic before them.

use std::collections::BTreeMap;
use std::ops::Range;

use mettle_scenarios::Plan;
use mettle_scenarios::fault::{Fault, Group, Target};
use mettle_scenarios::kinds::shipped::{EPILOGUE, EPILOGUE_ID, RECOVERY_DRILL};
use mettle_scenarios::kinds::{Declaration, STEPS_KEY};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::tape::Step;
use serde_json::json;

use super::super::search::{Part, Smallest};
use super::super::{FaultActivation, Found};
use super::faults::{fault_ids, without};

/// Returns when the epilogue began (ns), if the run got that far.
pub(in super::super) fn history_end_ns(found: &Found) -> Option<u64> {
    found.strikes.iter().find(|it| it.id == EPILOGUE_ID).map(|it| it.start_ns)
}

/// Returns whether the failure was detected in the epilogue or in a drill.
pub(in super::super) fn is_late(found: &Found) -> bool {
    history_end_ns(found).zip(found.at_ns).is_some_and(|(end_ns, at_ns)| end_ns < at_ns)
}

/// Returns the activations that began before the failure. The next step may begin at its very time.
fn begun(found: &Found) -> impl Iterator<Item = &FaultActivation> {
    found.strikes.iter().filter(|it| Some(it.start_ns) < found.at_ns)
}

/// The tests of the epilogue and the steps of drills that precede the one in which the failure was detected. Each is an
/// activation whose target is its name. Removing any makes the plan list the others, and none after the failure.
pub(in super::super) struct LateSteps;

impl LateSteps {
    fn all(found: &Found) -> Vec<&FaultActivation> {
        let is_step = |name: &str| EPILOGUE.step(name).or(RECOVERY_DRILL.step(name)).is_some();
        begun(found).filter(|it| is_step(&it.target)).collect()
    }
}

impl Part for LateSteps {
    fn count(&self, from: &Smallest) -> usize {
        let last_ns = begun(&from.found).map(|it| it.start_ns).max();
        LateSteps::all(&from.found).iter().filter(|it| Some(it.start_ns) < last_ns).count()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        let Smallest { plan, found } = from;
        let mut kept: BTreeMap<u32, Vec<&str>> = BTreeMap::new();
        for (place, step) in LateSteps::all(found).into_iter().enumerate() {
            kept.entry(step.id)
                .or_default()
                .extend((!places.contains(&place)).then_some(&*step.target));
        }
        let listing = |kind: &Declaration, id: u32| -> Option<Fault> {
            let steps = kept.get(&id).cloned().unwrap_or_default();
            serde_json::from_value(json!({ "kind": kind.name, STEPS_KEY: steps })).ok()
        };
        let mut plan = plan.clone();
        for planned in plan.faults.iter_mut().filter(|it| is_drill(it)) {
            planned.fault = listing(&RECOVERY_DRILL, planned.id)?;
        }
        if found.strikes.iter().any(|it| EPILOGUE.step(&it.target).is_some()) {
            plan.faults.retain(|it| it.fault.word() != EPILOGUE.name);
            let id = (1..EPILOGUE_ID).find(|id| plan.faults.iter().all(|it| it.id != *id))?;
            plan.faults.push(at_start(id, listing(&EPILOGUE, EPILOGUE_ID)?));
        }
        is_late(found).then(|| without(&plan, &[]))
    }
}

fn is_drill(planned: &PlannedFault) -> bool {
    planned.fault.word() == RECOVERY_DRILL.name
}

/// Returns a request that every shorter run and every smaller cluster keeps.
fn at_start(id: u32, fault: Fault) -> PlannedFault {
    let target = Target::Group(Group::Member(1));
    PlannedFault { id, fault, target, at_ns: 0, duration_ns: 0, name: None, start: None }
}

/// Returns the plan with `duration_ns` of idle traffic, without faults, and with only the drills or the test in which
/// the failure was detected.
pub(in super::super) fn idle(from: &Smallest, duration_ns: u64) -> Option<Plan> {
    let Smallest { plan, found } = from;
    let end_ns = history_end_ns(found).unwrap_or(u64::MAX);
    let mut removed = fault_ids(plan);
    removed.retain(|id| !begun(found).any(|it| it.id == *id && it.start_ns >= end_ns));
    let tests = LateSteps::all(found).iter().filter(|it| it.id == EPILOGUE_ID).count();
    let listed = LateSteps.without(from, 0..tests.min(LateSteps.count(from)));
    let mut plan = without(listed.as_ref().unwrap_or(plan), &removed);
    for planned in &mut plan.faults {
        *planned = at_start(planned.id, planned.fault.clone());
    }
    plan.duration_ns = plan.duration_ns.min(duration_ns);
    let tape = plan.tape.as_mut()?;
    // The first operation of the users enables authentication.
    let set_up = tape.steps.iter().find(|it| it.is_access());
    let set_up = set_up.map(|it| Step { at_ns: 0, ..it.clone() });
    (tape.steps, tape.watches, tape.skipped) = (Vec::from_iter(set_up), Vec::new(), Vec::new());
    Some(without(&plan, &[]))
}

#[cfg(test)]
mod tests {
    use mettle_scenarios::tape::Tape;
    use mettle_scenarios::time::SECOND;

    use super::*;

    /// Returns a run with a kill, two tests of the epilogue and a drill of two steps, which fails after `at_s`.
    fn failing(at_s: u64) -> Smallest {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n[traffic]\nduration = '9s'\n\
                    [[fault]]\nkind = 'kill'\nat = '1s'\nid = 1\n\
                    [[fault]]\nkind = 'recovery_drill'\nat = '2s'\nid = 2\n";
        let scenario = mettle_scenarios::parse("x", "x", text, &[]).unwrap();
        let plan =
            Plan { tape: Some(Tape::default()), ..crate::planner::plan(&scenario, 1, &[], &[]) };
        let strikes = [
            (1, "m1", 1),
            (2, "m1", 2),
            (EPILOGUE_ID, "baseline", 10),
            (EPILOGUE_ID, "proxy_traffic", 11),
            (EPILOGUE_ID, "client_cache", 12),
            (2, "found", 13),
            (2, "damage@9", 14),
            (2, "force@70", 15),
        ]
        .map(|(id, target, s)| FaultActivation {
            id,
            target: target.into(),
            sides: None,
            start_ns: s * SECOND,
        });
        let at_ns = Some(at_s * SECOND + 1);
        Smallest { plan, found: Found { at_ns, strikes: strikes.into(), ..Found::default() } }
    }

    fn faults(plan: Option<Plan>) -> Vec<String> {
        let fault =
            |it: &PlannedFault| format!("{} {}", it.fault.word(), json!(it.fault)[STEPS_KEY]);
        plan.unwrap().faults.iter().map(fault).collect()
    }

    #[test]
    fn each_step_before_the_failing_one_can_be_removed() {
        assert_eq!(
            [5, 10, 12, 13, 15].map(|at_s| LateSteps.count(&failing(at_s))),
            [0, 0, 1, 2, 3]
        );
        assert_eq!(
            faults(LateSteps.without(&failing(15), 1..3)),
            [r#"epilogue ["proxy_traffic"]"#, "kill null", r#"recovery_drill ["force@70"]"#]
        );
        assert_eq!(LateSteps.without(&failing(5), 0..0), None);
        let mut at_boundary = failing(12);
        at_boundary.found.at_ns = Some(12 * SECOND);
        assert_eq!(LateSteps.count(&at_boundary), 0, "the first test failed");
    }

    #[test]
    fn an_idle_run_keeps_only_the_phase_that_fails() {
        assert_eq!(faults(idle(&failing(12), SECOND)), [r#"epilogue ["client_cache"]"#]);
        assert_eq!(faults(idle(&failing(9), SECOND)), [""; 0]);
        let drill = idle(&failing(14), SECOND);
        assert_eq!(fault_ids(drill.as_ref().unwrap()), [2], "removing `epilogue` would add tests");
        assert_eq!(faults(drill), [r#"recovery_drill ["damage@9"]"#, "epilogue []"]);
    }
}
