//! Counts how often each thing that a test asks for has worked: an action, a leader test or a written fault.

use std::collections::BTreeMap;

use mettle_plans::planner::{rule_of, step_of};
use mettle_scenarios::Plan;
use mettle_scenarios::kinds::ProcessState;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::Floor;
use mettle_world::member::Member;

use crate::long_fault;
use crate::planned_actions::action_of;
use crate::rules::{NO_ERROR, NO_HANG};
use crate::run::State;
use crate::system::System;

/// The key in a plan's floor that is 1 if its traffic has a period without faults.
pub(crate) const QUIET_PERIODS: &str = "quiet_periods";

fn action(name: &str) -> String {
    format!("the action `{name}`")
}

/// Returns whether the cluster must become steady in some run.
pub(crate) fn needs_steady_calls(plan: &Plan, system: &System) -> bool {
    plan.floor.traffic.get(QUIET_PERIODS) == Some(&1)
        && ![NO_ERROR, NO_HANG].iter().all(|check| system.rules.waived.contains(*check))
}

/// Returns the counts of one run, by the description of each thing. A saved plan asks only for its leader tests.
pub(crate) fn counts(plan: &Plan, system: &System, state: &State) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    if let Some(written) = plan.floor.traffic.get(Floor::WRITTEN_FAULTS) {
        let drawn = system.actions.iter().filter(|it| it.at_most != Some(0));
        counts.extend(drawn.map(|it| (action(it.name), 0)));
        for planned in &plan.faults {
            let (number, step, word) =
                (rule_of(planned.id), step_of(planned.id) + 1, planned.fault.word());
            let name = match action_of(system, planned) {
                Some(it) => action(it.name),
                None if planned.id < long_fault::ID && (1..=*written).contains(&number.into()) => {
                    format!("step {step} of [[fault]] {number} (`{word}`)")
                }
                None => continue,
            };
            *counts.entry(name).or_default() += u64::from(has_worked(plan, planned, state));
        }
    }
    for role in system.roles().iter().filter(|role| role.leader.is_some()) {
        let leaders = state.timeline.leaders.iter();
        let own = leaders.filter(|it| system.role_name(Member::of(it.member)) == role.name);
        counts.insert(format!("the `leader` test of the role `{}`", role.name), own.count() as u64);
    }
    counts
}

/// A crash tests the recovery, even if it loses no data. With `floor.faults_fired`, any fault only has to fire.
fn has_worked(plan: &Plan, planned: &PlannedFault, state: &State) -> bool {
    let only_fires =
        planned.fault.kind().process_state == ProcessState::Down || plan.floor.faults_fired > 0;
    state.effective.contains(&planned.id)
        || only_fires && state.timeline.faults.iter().any(|span| span.id == planned.id)
}
