//! Draws faults that wait for a state of a member or for a probe, so that two events meet that rarely do by chance.
//!
//! Consecutive seeds walk through all pairs of a trigger and a kind of fault, and repeat none until all were tried. A
//! sweep thus aims at the pairs that it has not seen, while each plan still depends on its seed alone.

use super::fault_rules::{rule, with_restart};
use super::{Swarm, draw, maintenance};
use crate::fault::{self, Fault, FaultRule, Group, Kind, MemberState, Target, Trigger};
use crate::number::Number;
use crate::settings::Sources;
use crate::time::Draw;

/// The step between the pairs of consecutive faults. It is a prime above the number of pairs, so it visits all.
const STRIDE: u128 = 1_000_003;

/// Which occurrence of its trigger a fault waits for. Many triggers occur only once in a run.
const OCCURRENCES: [u64; 6] = [1, 1, 1, 2, 3, 8];

/// Keeps the random streams of these faults apart from those of the swarm's other faults.
const FIRST_ORDINAL: u64 = 1000;

impl Swarm {
    /// Draws the aimed faults of one seed. `position` is the seed, plus an offset that tells swarms apart.
    pub fn aimed_faults(
        &self,
        members: u32,
        duration_ns: u64,
        probes: &[&str],
        sources: &impl Sources,
        position: u64,
    ) -> Vec<FaultRule> {
        let states = MemberState::ALL.iter().map(|(state, ..)| Trigger::State(*state));
        let triggers: Vec<_> =
            states.chain(probes.iter().map(|it| Trigger::Probe((*it).into()))).collect();
        let kinds = fault::all().map(|(_, kind)| kind);
        let kinds: Vec<&Kind> =
            kinds.filter(|kind| self.draws(kind.word) && kind.word != maintenance::FOUND).collect();
        let aimed = |ordinal: u64| {
            let step = u128::from(position) * u128::from(self.aimed) + u128::from(ordinal);
            let pair =
                (step * STRIDE).checked_rem((triggers.len() * kinds.len()) as u128)? as usize;
            let (trigger, kind) = (&triggers[pair % triggers.len()], kinds[pair / triggers.len()]);
            let draw = |what: &str, most| draw(sources, kind, what, FIRST_ORDINAL + ordinal, most);
            let rule = rule(kind, members, duration_ns, probes, draw)?;
            let takes_any =
                kind.usual_target == Group::Any && !matches!(rule.fault, Fault::Operator(_));
            let is_at_source = takes_any && draw("source", 2) > 0;
            let rule = FaultRule {
                target: if is_at_source { Target::Group(Group::Struck) } else { rule.target },
                at: Draw::between(duration_ns / 20, duration_ns / 2),
                after: Some(trigger.clone()),
                nth: Number::One(OCCURRENCES[draw("nth", OCCURRENCES.len() as u64 - 1) as usize]),
                ..rule
            };
            Some(if kind.damages { with_restart(rule, draw) } else { rule })
        };
        (0..self.aimed).filter_map(aimed).collect()
    }
}
