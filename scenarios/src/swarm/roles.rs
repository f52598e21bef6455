//! Aims faults at the member whose role is changing.
//!
//! A fault that waits for a change of membership usually strikes the leader, which learns of it first. These wait for
//! the member that is added, promoted or removed. They damage no disk, so they also occur where no voter is spare.

use super::fault_rules::rule;
use super::{CRASH_PROBES, Swarm, draw};
use crate::fault::{self, FaultRule, Group, Kind, Target, Trigger};
use crate::number::Number;
use crate::settings::{Random as _, Sources};
use crate::time::{Draw, SECOND};

/// Keeps the random streams of these faults apart from those of the swarm's other faults.
const FIRST_ORDINAL: u64 = 13_000;

/// The actions that change a member's role.
const ACTIONS: [&str; 4] = ["add_member", "remove_member", "replace_member", "retire_member"];

/// The stages of a change. Only the member that it concerns reaches these probes.
const STAGES: [&str; 3] = [
    "consensus new member adopts its first membership",
    "consensus own role about to change",
    "consensus own role changed",
];

/// A fault strikes at once, before the stage is durable, or before the next one is over.
const DELAYS: [Draw; 3] =
    [Draw::exactly(0), Draw::between(0, SECOND / 25), Draw::between(0, SECOND / 2)];

impl Swarm {
    /// Draws up to two faults for each change of role among `rules`. Only a swarm with `aimed` faults has them.
    pub fn role_faults<'a>(
        &self,
        rules: impl Iterator<Item = &'a FaultRule>,
        members: u32,
        duration_ns: u64,
        probes: &[&str],
        sources: &impl Sources,
    ) -> Vec<FaultRule> {
        let is_possible = |kind: &&Kind| {
            kind.is_abrupt
                && !kind.damages
                && kind.usual_target == Group::Any
                && self.draws(kind.word)
        };
        let kinds: Vec<&Kind> = fault::all().map(|(_, kind)| kind).filter(is_possible).collect();
        // Another server does not have these probes.
        if self.aimed == 0 || probes != CRASH_PROBES || kinds.is_empty() {
            return Vec::new();
        }
        let steps = rules.flat_map(FaultRule::steps);
        let changes = steps.filter(|step| ACTIONS.contains(&step.fault.word())).count() as u64;
        let count = sources.source("swarm roles", 0).between(0, 2 * changes);
        let aimed = |ordinal: u64| {
            let mut random = sources.source("swarm roles", 1 + ordinal);
            let mut pick = |count: usize| random.between(0, count as u64 - 1) as usize;
            let kind = kinds[pick(kinds.len())];
            let draw = |what: &str, most| draw(sources, kind, what, FIRST_ORDINAL + ordinal, most);
            let drawn = rule(kind, members, duration_ns, probes, draw)?;
            Some(FaultRule {
                target: Target::Group(Group::Struck),
                at: Draw::exactly(0),
                after: Some(Trigger::Probe(STAGES[pick(STAGES.len())].into())),
                nth: Number::One(1 + pick(changes as usize) as u64),
                delay: DELAYS[pick(DELAYS.len())],
                // A long fault would leave no time for the next change.
                lasts: Draw::between(
                    drawn.lasts.min_ns.min(SECOND / 5),
                    drawn.lasts.max_ns.min(3 * SECOND),
                ),
                ..drawn
            })
        };
        (0..count).filter_map(aimed).collect()
    }
}
