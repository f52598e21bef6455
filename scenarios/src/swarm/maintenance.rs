//! Maintenance actions in a swarm: the initial cluster size, and the steps that typically follow each action.

use crate::fault::{Fault, FaultRule, Group, Maintenance, ProcessFault, Target};
use crate::settings::{Random as _, Sources};
use crate::time::{Draw, SECOND};

/// The name of the bootstrap action. It is drawn once per seed, separately from the other faults.
pub(super) const FOUND: &str = "found";

const ADD_VOTER: Maintenance = Maintenance::AddMember { learner: false, absent: false };

/// Draws the initial cluster. A single initial member usually gets two or four more members early in the run.
pub(super) fn founding(members: u32, duration_ns: u64, sources: &impl Sources) -> Vec<FaultRule> {
    let shapes = [(1, 0), (1, 2), (1, 2), (1, 2), (1, 4), (3, 0), (3, 0), (3, 2), (5, 0)];
    let drawn = sources.source("swarm founding", 0).between(0, shapes.len() as u64 - 1);
    let (founders, added) = shapes[drawn as usize];
    let found = Maintenance::Found { founders: founders.min(members) };
    let rule = FaultRule::drawn(found.into(), Target::Group(Group::Any), duration_ns, false);
    let then = vec![step(ADD_VOTER.into(), Group::Any, Draw::between(0, SECOND)); added];
    Vec::from_iter(rule.map(|rule| FaultRule { at: Draw::exactly(0), then, ..rule }))
}

/// Adds the follow-up steps that an action needs to be a useful test. Other faults can occur between the steps.
pub(super) fn with_follow_up(mut rule: FaultRule, draw: impl Fn(&str, u64) -> u64) -> FaultRule {
    let (soon, later) = (Draw::between(0, 2 * SECOND), Draw::between(SECOND, 8 * SECOND));
    let kill = || step(Fault::Process(ProcessFault::Kill), Group::Struck, soon);
    let add = || step(ADD_VOTER.into(), Group::Any, soon);
    let is_long = draw("sequel", 1) == 0;
    if rule.fault == Maintenance::PutBack.into() {
        // On its own, `put_back` would rarely find a copy to restore, so start with `copy_data`.
        (rule.fault, rule.lasts) = (Maintenance::CopyData { hot: false }.into(), Draw::exactly(0));
    }
    match rule.fault {
        Fault::Maintenance(Maintenance::CopyData { .. }) => {
            rule.then.extend(is_long.then(kill));
            rule.then.push(step(Maintenance::PutBack.into(), Group::Struck, later));
        }
        Fault::Maintenance(Maintenance::RemoveMember { .. }) if is_long => rule.then.push(add()),
        Fault::Maintenance(Maintenance::SetFlags { .. }) if is_long => {
            rule.then.push(step(Maintenance::WipeData.into(), Group::Struck, soon));
        }
        Fault::Maintenance(Maintenance::ForceNewCluster { .. }) if is_long => {
            rule.then.extend([add(), add(), kill()]);
        }
        Fault::Maintenance(Maintenance::SaveBackup { .. }) if is_long => {
            let restore = Maintenance::RestoreBackup { new_token: false, alone: false };
            rule.then.push(step(Maintenance::WipeData.into(), Group::All, soon));
            rule.then.push(step(restore.into(), Group::Some, Draw::exactly(0)));
        }
        Fault::Maintenance(again @ Maintenance::RestoreBackup { .. }) if is_long => {
            rule.then.push(step(again.into(), Group::Some, later));
        }
        _ => {}
    }
    rule
}

fn step(fault: Fault<Draw>, group: Group, delay: Draw) -> FaultRule {
    let rule = FaultRule::drawn(fault, Target::Group(group), 0, false);
    FaultRule {
        at: Draw::exactly(0),
        delay,
        ..rule.expect("these faults accept any group as their target")
    }
}
