//! Maintenance actions in a swarm: the initial cluster size, and the steps that typically follow each action.

use crate::kinds::shipped::{HOLD_THREADS, RAFT_CORE, RECOVERY_DRILL, shapes_the_end};

use super::fault_rules::rule;
use super::{Feature, Swarm, draw};
use crate::fault::{self, Fault, FaultRule, Group, Maintenance, NamedAction, ProcessFault, Target};
use crate::settings::{Random, Sources};
use crate::time::{Draw, SECOND};

/// The name of the bootstrap action. It is drawn once per seed, separately from the other faults.
pub(super) const FOUND: &str = "found";

const DRILL: &str = RECOVERY_DRILL.name;

const ADD_VOTER: Maintenance = Maintenance::AddMember { learner: false, absent: false };

/// Keeps the random streams of added actions apart from those of the swarm's other faults.
const FIRST_ORDINAL: u64 = 3000;

impl Swarm {
    /// Draws the action that `drill_permille` adds to this seed.
    pub fn drill(&self, sources: &impl Sources) -> Option<FaultRule> {
        let is_drawn =
            self.adds(Feature::Drill, sources) && !self.without.iter().any(|it| it == DRILL);
        let drill = NamedAction { declaration: &RECOVERY_DRILL, values: Vec::new(), steps: None };
        is_drawn.then(|| step(drill.into(), Group::Any, Draw::exactly(0)))
    }

    /// Draws the actions that `maintenance_permille` adds to this seed.
    pub fn maintenance(
        &self,
        voters: u32,
        duration_ns: u64,
        sources: &impl Sources,
    ) -> Vec<FaultRule> {
        if !self.adds(Feature::Maintenance, sources) {
            return Vec::new();
        }
        let allows = |word: &str| !self.without.iter().any(|it| it == word);
        let mut random = sources.source("swarm maintenance", 0);
        let mut rules = Vec::new();
        if random.between(0, 1) == 0 && voters > 1 {
            let founders = random.between(1, u64::from(voters) - 1) as u32;
            let left_free = u32::from(random.between(0, 3) == 0);
            rules.extend(found(founders, (voters - founders - left_free) as usize, duration_ns));
        }
        let recovers = random.between(0, 1) == 0;
        if recovers {
            rules.push(recovery(voters, duration_ns, &mut random));
        }
        let kinds = || {
            fault::all().map(|(_, kind)| kind).filter(|it| {
                Maintenance::has_word(it.word)
                    && ![FOUND, DRILL, RAFT_CORE.name, HOLD_THREADS.name].contains(&it.word)
                    && !shapes_the_end(it.word)
                    && allows(it.word)
            })
        };
        let others = random.between(0, 1) + u64::from(!recovers);
        rules.extend((FIRST_ORDINAL..FIRST_ORDINAL + others).filter_map(|ordinal| {
            let kind = kinds().max_by_key(|kind| draw(sources, kind, "bid", ordinal, u64::MAX))?;
            let draw = |what: &str, most| draw(sources, kind, what, ordinal, most);
            let rule = rule(kind, voters, duration_ns, &[], draw)?;
            Some(with_follow_up(FaultRule { at: early(duration_ns), ..rule }, draw))
        }));
        rules.retain(|rule| rule.steps().all(|step| allows(step.fault.word())));
        rules
    }
}

/// Start times that leave some writes before an action, and time for faults after it.
fn early(duration_ns: u64) -> Draw {
    Draw::between(duration_ns / 6, duration_ns / 2)
}

/// Draws a disaster recovery that leaves no member in the old epoch, so that every check applies to the new one.
fn recovery(voters: u32, duration_ns: u64, random: &mut impl Random) -> FaultRule {
    let mut coin = || random.between(0, 1) == 0;
    let (first, then) = if coin() {
        let restore = Maintenance::RestoreBackup { new_token: coin(), alone: false };
        (
            Maintenance::SaveBackup { offline: coin() },
            vec![step(restore.into(), Group::All, Draw::between(0, 2 * SECOND))],
        )
    } else {
        let added = if coin() { voters as usize - 1 } else { 0 };
        (Maintenance::ForceNewCluster { keep_flag: false, stop_others: true }, additions(added))
    };
    FaultRule { at: early(duration_ns), then, ..step(first.into(), Group::Any, Draw::exactly(0)) }
}

fn additions(count: usize) -> Vec<FaultRule> {
    vec![step(ADD_VOTER.into(), Group::Any, Draw::between(0, SECOND)); count]
}

/// Draws the initial cluster. A single initial member usually gets two or four more members early in the run.
pub(super) fn founding(members: u32, duration_ns: u64, sources: &impl Sources) -> Vec<FaultRule> {
    let shapes = [(1, 0), (1, 2), (1, 2), (1, 2), (1, 4), (3, 0), (3, 0), (3, 2), (5, 0)];
    let drawn = sources.source("swarm founding", 0).between(0, shapes.len() as u64 - 1);
    let (founders, added) = shapes[drawn as usize];
    Vec::from_iter(found(founders.min(members), added, duration_ns))
}

fn found(founders: u32, added: usize, duration_ns: u64) -> Option<FaultRule> {
    let found = Maintenance::Found { founders };
    let rule = FaultRule::drawn(found.into(), Target::Group(Group::Any), duration_ns, false);
    rule.map(|rule| FaultRule { at: Draw::exactly(0), then: additions(added), ..rule })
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
