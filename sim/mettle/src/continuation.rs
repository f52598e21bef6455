//! Plans that repeat a run up to a moment, and then go on with the faults of another plan.
//!
//! They are ordinary plans, so a report of one replays by itself.

use mettle_plans::planner::heal_by;
use mettle_scenarios::Plan;
use mettle_scenarios::plan::Focus;
use mettle_scenarios::tape::StepName;

use crate::requested::QUIET_PERIODS;
use crate::schedule::delay;
use crate::system::System;
use crate::{holds, long_fault, planner};

/// The added faults get ids from here on. They are above those of a swarm, and below those of all others.
const FIRST_ID: u32 = 2_000_000_000;
/// They begin at one of this many ids, because an id selects the random streams of its fault.
const ID_CHOICES: u64 = 1_000_000;

/// Returns a plan that has the faults with these ids, which have begun by `at_ns`, and whose traffic then goes on for
/// `length_ns`.
pub(crate) fn stem(of: &Plan, begun: &[u32], at_ns: u64, length_ns: u64, system: &System) -> Plan {
    let mut plan = Plan { focus: Some(Focus::Continuation), duration_ns: length_ns, ..of.clone() };
    let steps = of.tape.iter().flat_map(|tape| &tape.steps).filter(|step| step.at_ns < at_ns);
    let mut starts: Vec<_> = steps.map(|step| (step.at_ns, step.name)).collect();
    let last = starts.iter().map(|(_, name)| name.ordinal).max().unwrap_or(0);
    let later = planner::starts(&plan, system, 0..length_ns, 0..0).into_iter();
    starts.extend(
        later.map(|(ns, name)| (at_ns + ns, StepName { ordinal: last + name.ordinal, ..name })),
    );
    plan.tape = Some(planner::operations(&plan, system, starts));
    plan.duration_ns += at_ns;
    plan.faults.retain(|planned| holds::is_hold(planned) || begun.contains(&planned.id));
    if at_ns >= of.duration_ns {
        // It was the end of the faults that led to the moment.
        heal_by(&mut plan, of.duration_ns);
    }
    plan.floor.traffic.insert(QUIET_PERIODS.to_owned(), 0);
    plan
}

/// Adds the faults of `donor` to a [`stem`], from `at_ns` on.
pub(crate) fn graft(stem: &Plan, at_ns: u64, mut donor: Plan) -> Plan {
    let ids: Vec<u32> = donor.faults.iter().map(|planned| planned.id).collect();
    let taken = stem.faults.iter().map(|planned| planned.id).filter(|id| *id < long_fault::ID);
    let first = taken.fold(FIRST_ID, u32::max) + 1 + (donor.seed % ID_CHOICES) as u32;
    let renamed = |id: u32| first + ids.iter().take_while(|other| **other != id).count() as u32;
    delay(&mut donor, at_ns);
    let mut plan = stem.clone();
    for mut planned in donor.faults {
        planned.id = renamed(planned.id);
        if let Some(start) = &mut planned.start {
            start.follows = start.follows.map(renamed);
        }
        plan.faults.push(planned);
    }
    plan.faults.sort_by_key(|planned| planned.at_ns);
    plan
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault_list::supported;
    use crate::portfolio::Share;
    use crate::scenario::tests::system;
    use crate::scenario::{Options, Source, load};
    use crate::schedule::{STEP_NS, same_until};

    #[test]
    fn a_continuation_is_a_valid_plan_that_begins_as_its_origin() {
        let system = system(3);
        let all = Source::Faults(supported().join(","));
        let scenario = load(&all, &Options::new(), "test", &system).unwrap().0;
        let draw = |seed| planner::plan(&scenario, seed, &system, Share::SHORT);
        let mut plan = draw(0);
        for seed in 1..8 {
            let at_ns = plan.duration_ns - STEP_NS / 2;
            let early = plan.faults.iter().filter(|it| it.at_ns < at_ns);
            let begun: Vec<u32> = early.map(|it| it.id).collect();
            let stem = stem(&plan, &begun, at_ns, draw(seed).duration_ns, &system);
            let [one, other] = [seed, seed + 100].map(|seed| graft(&stem, at_ns, draw(seed)));
            assert_eq!(planner::parse("plan.json", &one.print(), &system).unwrap(), one);
            assert!(same_until(&one, &other).unwrap() > at_ns - STEP_NS);
            let steps = |plan: &Plan| {
                plan.tape.clone().unwrap().steps.into_iter().take_while(|it| it.at_ns < at_ns)
            };
            assert!(steps(&one).eq(steps(&plan)));
            plan = one;
        }
    }
}
