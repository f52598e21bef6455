//! Measures the size of a plan.

use mettle_plans::shrink::{FaultActivation, Smallest, fault_ids};
use mettle_scenarios::kinds::shipped::{EPILOGUE, RECOVERY_DRILL, is_switch};
use mettle_sweep::PlanSize;

const DRILL_STEP: &str = "drill step";
const EPILOGUE_TEST: &str = "epilogue test";

/// Returns the tests of the epilogue and the steps of drills that began before a failure, each with its noun.
pub(super) fn late_steps(
    strikes: &[FaultActivation],
    failure_ns: Option<u64>,
) -> impl Iterator<Item = (&'static str, &FaultActivation)> {
    strikes.iter().filter(move |it| Some(it.start_ns) < failure_ns).filter_map(|it| {
        let test = EPILOGUE.step(&it.target).map(|_| EPILOGUE_TEST);
        Some((test.or(RECOVERY_DRILL.step(&it.target).map(|_| DRILL_STEP))?, it))
    })
}

/// Measures a plan. Operations are counted from its recorded workload, or from the run if it has none.
pub(super) fn size_of_plan(smallest: &Smallest) -> PlanSize {
    let Smallest { plan, found } = smallest;
    let (operations, clients) = match &plan.tape {
        Some(tape) => {
            let mut clients: Vec<u16> = tape.steps.iter().map(|step| step.name.client).collect();
            clients.sort_unstable();
            clients.dedup();
            (tape.steps.len() as u64, clients.len() as u64)
        }
        None => (found.operations, plan.traffic.clients),
    };
    let steps = |noun| late_steps(&found.strikes, found.at_ns).filter(|it| it.0 == noun).count();
    let is_fault =
        |id: &u32| !plan.faults.iter().any(|it| it.id == *id && is_switch(it.fault.word()));
    PlanSize {
        faults: fault_ids(plan).into_iter().filter(is_fault).count() as u64,
        epilogue_tests: steps(EPILOGUE_TEST) as u64,
        drill_steps: steps(DRILL_STEP) as u64,
        operations,
        clients,
        members: plan.members,
        seconds: plan.duration_ns as f64 / 1e9,
    }
}
