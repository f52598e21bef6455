//! Counts how often each thing that a test asks for has worked: an action, a leader test or a written fault.

use std::collections::BTreeMap;

use mettle_kinds::ProcessState;
use mettle_plans::planner::rule_of;
use mettle_scenarios::Plan;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::Floor;
use mettle_world::member::Member;

use crate::long_fault;
use crate::planned_actions::action_of;
use crate::run::State;
use crate::system::System;

fn action(name: &str) -> String {
    format!("the action `{name}`")
}

/// Returns the actions that some seed should draw.
pub(crate) fn drawn_actions(system: &System) -> impl Iterator<Item = String> {
    system.actions.iter().filter(|it| it.at_most != Some(0)).map(|it| action(it.name))
}

/// Returns the counts of one run, by the description of each thing.
pub(crate) fn counts(plan: &Plan, system: &System, state: &State) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    let written = plan.floor.traffic.get(Floor::WRITTEN_FAULTS).copied().unwrap_or(0);
    for planned in &plan.faults {
        let number = rule_of(planned.id);
        let name = match action_of(system, planned) {
            Some(it) => action(it.name),
            None if planned.id < long_fault::ID && (1..=written).contains(&number.into()) => {
                format!("`{}` of [[fault]] number {number}", planned.fault.word())
            }
            None => continue,
        };
        *counts.entry(name).or_default() += u64::from(has_worked(planned, state));
    }
    for role in system.roles().iter().filter(|role| role.leader.is_some()) {
        let leaders = state.timeline.leaders.iter();
        let own = leaders.filter(|it| system.role_name(Member::of(it.member)) == role.name);
        counts.insert(format!("the `leader` test of the role `{}`", role.name), own.count() as u64);
    }
    counts
}

/// A crash tests the recovery, even if it loses no data.
fn has_worked(planned: &PlannedFault, state: &State) -> bool {
    state.effective.contains(&planned.id)
        || planned.fault.kind().meanwhile == ProcessState::Down
            && state.timeline.faults.iter().any(|span| span.id == planned.id)
}
