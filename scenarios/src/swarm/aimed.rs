//! Draws faults that wait for a state of a member or for a probe, so that two events meet that rarely do by chance.
//!
//! Consecutive seeds walk through all pairs of a trigger and a kind of fault, and repeat none until all were tried. A
//! sweep thus aims at the pairs that it has not seen, while each plan still depends on its seed alone.

use crate::kinds::ProcessState;

use super::fault_rules::{rule, with_restart};
use super::{Swarm, draw, maintenance};
use crate::fault::{self, Fault, FaultRule, Group, Kind, MemberState, Target, Trigger};
use crate::number::Number;
use crate::settings::{Random as _, Sources};
use crate::time::{Draw, SECOND};

/// The step between the pairs of consecutive faults. It is a prime above the number of pairs, so it visits all.
const STRIDE: u128 = 1_000_003;

/// Which occurrence of its trigger a fault waits for. Many triggers occur only once in a run.
const OCCURRENCES: [u64; 6] = [1, 1, 1, 2, 3, 8];

/// Keeps the random streams of these faults apart from those of the swarm's other faults.
const FIRST_ORDINAL: u64 = 1000;

/// The possible delays of a fault that accompanies an aimed one: within its first round trip, or within an election.
const SOON: [Draw; 2] = [Draw::between(0, SECOND / 50), Draw::between(0, 2 * SECOND)];

impl Swarm {
    /// Draws the aimed faults of one seed. `seed` is that of `sources`.
    ///
    /// The first fault is of any kind, and the others are abrupt. Each of those may get a second abrupt fault, which
    /// starts while it is under way.
    pub fn aimed_faults(
        &self,
        members: u32,
        duration_ns: u64,
        probes: &[&str],
        sources: &impl Sources,
        seed: u64,
    ) -> Vec<FaultRule> {
        let states = MemberState::ALL.iter().map(|(state, ..)| Trigger::State(*state));
        let triggers: Vec<_> =
            states.chain(probes.iter().map(|it| Trigger::Probe((*it).into()))).collect();
        let kinds = fault::all().map(|(_, kind)| kind);
        let all: Vec<&Kind> =
            kinds.filter(|kind| self.draws(kind.word) && kind.word != maintenance::FOUND).collect();
        let abrupt: Vec<&Kind> = all.iter().copied().filter(|kind| kind.is_abrupt).collect();
        let waiting = |kind: &'static Kind, ordinal: u64, trigger: Trigger| {
            let draw = |what: &str, most| draw(sources, kind, what, ordinal, most);
            let rule = rule(kind, members, duration_ns, probes, draw)?;
            let takes_any =
                kind.usual_target == Group::Any && !matches!(rule.fault, Fault::Operator(_));
            let is_at_source = takes_any && draw("source", 2) > 0;
            let rule = FaultRule {
                target: if is_at_source { Target::Group(Group::Struck) } else { rule.target },
                at: Draw::between(duration_ns / 20, duration_ns / 2),
                after: Some(trigger),
                nth: Number::One(OCCURRENCES[draw("nth", OCCURRENCES.len() as u64 - 1) as usize]),
                ..rule
            };
            Some(if kind.damages { with_restart(rule, draw) } else { rule })
        };
        let mut rules = Vec::new();
        for ordinal in 0..self.aimed {
            let (kinds, per_seed) =
                if ordinal == 0 { (&all, 1) } else { (&abrupt, self.aimed - 1) };
            let step = u128::from(seed) * u128::from(per_seed) + u128::from(ordinal);
            let pairs = (triggers.len() * kinds.len()) as u128;
            let Some(pair) = (step * STRIDE).checked_rem(pairs).map(|it| it as usize) else {
                continue;
            };
            let (trigger, kind) = (&triggers[pair % triggers.len()], kinds[pair / triggers.len()]);
            let Some(first) = waiting(kind, FIRST_ORDINAL + ordinal, trigger.clone()) else {
                continue;
            };
            let mut random = sources.source("swarm companion", ordinal);
            if ordinal == 0 || random.between(0, 2) == 0 {
                rules.push(first);
                continue;
            }
            let name = format!("aimed-{ordinal}");
            let kind = abrupt[random.between(0, abrupt.len() as u64 - 1) as usize];
            let second = waiting(kind, 2 * FIRST_ORDINAL + ordinal, Trigger::Fault(name.clone()));
            let (at, delay) = (Draw::exactly(0), SOON[random.between(0, 1) as usize]);
            let leaves_target = first.fault.kind().process_state != ProcessState::Down;
            rules.push(FaultRule { name: Some(name), ..first });
            rules.extend(second.map(|it| {
                let is_gone = it.target == Target::Group(Group::Struck)
                    && !(leaves_target || kind.targets.strikes_stopped);
                let target = if is_gone { Target::Group(Group::Any) } else { it.target };
                FaultRule { at, delay, nth: Number::One(1), target, ..it }
            }));
        }
        rules
    }
}
