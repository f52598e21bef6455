//! The actions in a plan. All have one kind of fault, whose parameter is the index of the action in its test.

use mettle_scenarios::Plan;
use mettle_scenarios::fault::{self, Fault, Group, Target};
use mettle_scenarios::kinds::{
    ANY_RUNNING, Declaration, Declared, Family, Parameter, Targets, submit,
};
use mettle_scenarios::names::ACTION;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::system::Place;
use mettle_scenarios::time::SECOND;
use mettle_world::stream::Streams;
use serde_json::json;

use crate::Action;
use crate::system::System;

const ACTIONS_MAX: usize = 50;
const TIMES_MAX: u32 = 128;
/// The id of the first drawn action. It is above those of other faults, and below those of holds.
const FIRST_ID: u32 = 3_000_000_000;

static KIND: Declaration = Declaration {
    name: ACTION,
    about: "Performs the action of the test with this `index`.",
    parameters: &[Parameter::number("index", 0..=ACTIONS_MAX as u64 - 1, 0)],
    family: Family::Maintenance,
    duration_ns: Some(SECOND / 4..=2 * SECOND),
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    ..Declaration::DEFAULTS
};

submit!(Declared(&KIND));

fn index(fault: &Fault) -> Option<usize> {
    (fault.word() == ACTION).then(|| json!(fault)["index"].as_u64().unwrap_or_default() as usize)
}

/// Returns the action that a fault performs, if it is one.
pub(crate) fn action_of<'s>(system: &'s System, planned: &PlannedFault) -> Option<&'s Action> {
    system.actions.get(index(&planned.fault)?)
}

/// Returns the name of a fault in reports.
pub(crate) fn name_of(system: &System, planned: &PlannedFault) -> &'static str {
    action_of(system, planned).map_or(planned.fault.word(), |action| action.name)
}

/// Fails if a test's actions cannot be told apart, or cannot run.
pub(crate) fn validate(system: &System) -> Result<(), String> {
    if system.actions.len() > ACTIONS_MAX {
        return Err(format!(
            "a test has at most {ACTIONS_MAX} actions, not {}",
            system.actions.len()
        ));
    }
    for (index, action @ Action { name, .. }) in system.actions.iter().enumerate() {
        let nodes = system.members_of(action.role);
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-".contains(letter);
        let problem = if name.is_empty() || !name.chars().all(is_plain) {
            "needs a name of letters, digits, `_` and `-`"
        } else if fault::named(name)
            .is_some_and(|(_, kind)| crate::fault_list::require_supported(kind.word).is_ok())
        {
            "has the name of a kind of fault"
        } else if system.actions[..index].iter().any(|other| other.name == *name) {
            "has the name of another"
        } else if nodes.is_empty() {
            "names a role that no node has"
        } else if action.at_most > Some(TIMES_MAX) {
            "may be drawn at most 128 times"
        } else if action.place == Place::On
            && !nodes.into_iter().all(|member| system.is_traced(member))
        {
            "runs on a node, which needs a process of its own: remove `.single_process()`"
        } else if action.place == Place::Restart && action.undo.is_some() {
            "is a restart, which has no `undo`"
        } else {
            continue;
        };
        return Err(format!("the action {name:?} {problem}"));
    }
    Ok(())
}

/// Fails unless a fault is one that this test can run.
pub(crate) fn require_known(system: &System, planned: &PlannedFault) -> Result<(), String> {
    match index(&planned.fault) {
        Some(index) if index >= system.actions.len() => Err(format!(
            "the fault {} is action {index}, and the test has {}",
            planned.id,
            system.actions.len()
        )),
        Some(_) => Ok(()),
        None => crate::fault_list::require_supported(planned.fault.word()),
    }
}

/// Adds the actions that the scenario does not place itself. Returns whether there are such.
pub(crate) fn draw(plan: &mut Plan, system: &System) -> bool {
    let written: Vec<usize> =
        plan.faults.iter().filter_map(|planned| index(&planned.fault)).collect();
    let mut is_any_drawn = false;
    for (index, action) in
        system.actions.iter().enumerate().filter(|(index, _)| !written.contains(index))
    {
        let mut stream = Streams::new(plan.seed).open("plan action", index as u64, 0);
        let mut nodes = system.members_of(action.role);
        // A rolling restart takes each node once.
        let is_rolling = action.place == Place::Restart && action.target == Group::Any;
        let most = action.at_most.unwrap_or(if is_rolling { nodes.len() as u32 } else { 3 });
        is_any_drawn |= most > 0;
        let times = match stream.below(5) {
            _ if most == 0 => 0,
            0 => 0,
            1 | 2 => most,
            _ => stream.between(1, most.into()) as u32,
        };
        for number in 0..times {
            let target = if is_rolling && !nodes.is_empty() {
                Group::Member(nodes.remove(stream.below(nodes.len() as u64) as usize).into())
            } else {
                action.target
            };
            plan.faults.push(PlannedFault {
                id: FIRST_ID + index as u32 * TIMES_MAX + number,
                fault: serde_json::from_value(json!({"kind": ACTION, "index": index}))
                    .expect("the kind has an index"),
                target: Target::Group(target),
                at_ns: stream.between(plan.duration_ns / 20, plan.duration_ns * 8 / 10),
                duration_ns: stream.between(SECOND / 4, 2 * SECOND),
                name: None,
                start: None,
            });
        }
    }
    plan.faults.sort_by_key(|planned| (planned.at_ns, planned.id));
    is_any_drawn
}
