//! Two optional repeating swarm faults: one deposes each new leader, and one resets connections.

use super::fault_rules::{DEPOSING, with_second_kill};
use super::{Swarm, draw};
use crate::fault::{FaultRule, Group, Kind, Link, Target, Trigger};
use crate::reader::Keys;
use crate::settings::{Random as _, Sources};
use crate::time::{Draw, SECOND};

/// The interval between connection resets. It is long enough for the cluster to settle, so that no other recovery can
/// hide a failure to resend the lost messages.
pub(super) const RESET_INTERVAL: Draw = Draw::between(8 * SECOND, 14 * SECOND);

/// The possible durations (ns) of a fault on the leader. They are long enough for the others to elect a new leader.
const LEADER_FAULT_DURATIONS: [u64; 4] = [SECOND, 2 * SECOND, 3 * SECOND, 4 * SECOND];

impl Swarm {
    /// Draws a repeating fault that targets the current leader, if this seed has one.
    pub(super) fn unrest(
        &self,
        kept: &[&'static Kind],
        members: u32,
        duration_ns: u64,
        sources: &impl Sources,
    ) -> Option<FaultRule> {
        let mut chance = sources.source("swarm unrest", 0);
        if members == 1 || chance.between(0, 999) >= u64::from(self.unrest_permille) {
            return None;
        }
        let may = kept.iter().filter(|kind| DEPOSING.contains(&kind.word));
        let kind = may.max_by_key(|kind| draw(sources, kind, "unrest", 0, u64::MAX))?;
        let draw = |what: &str, most| draw(sources, kind, &format!("unrest {what}"), 0, most);
        let fault =
            Keys::chosen(&mut |key, count| draw(key, count as u64 - 1) as usize, &[], |keys| {
                kind.read(keys)
            });
        // Sometimes a follower is partitioned with the leader, so that two of five members agree on stale state.
        let in_pairs = members > 3 && kind.targets.against_rest && draw("pair", 1) == 0;
        let leader = if in_pairs {
            Target::Both([Group::Leader, Group::Follower])
        } else {
            Target::Group(Group::Leader)
        };
        FaultRule::drawn(fault, leader, duration_ns, false).map(|mut rule| {
            let fault_ns = LEADER_FAULT_DURATIONS
                [draw("reign", LEADER_FAULT_DURATIONS.len() as u64 - 1) as usize];
            rule.lasts = Draw::exactly(fault_ns);
            // Sometimes the next leader is hit just as the previous one returns. The shortest fault always needs a gap:
            // no other leader would be elected in between, so no request would succeed.
            let is_prompt = draw("rest", 1) == 0 && fault_ns > LEADER_FAULT_DURATIONS[0];
            let rest_ns = if is_prompt { SECOND / 50 } else { 2 * SECOND };
            // With two of five members partitioned, a quorum needs all other three, and one may have just returned.
            let least_ns = if in_pairs { fault_ns + 2 * SECOND } else { fault_ns + 1 };
            rule.every = Some(Draw::between(least_ns, least_ns + rest_ns));
            if in_pairs || fault_ns == LEADER_FAULT_DURATIONS[0] || draw("after", 2) > 0 {
                return with_second_kill(rule, draw);
            }
            // Sometimes the winner of the election is hit too, before it has done anything.
            let (at, lasts) = (Draw::exactly(0), Draw::between(SECOND / 100, SECOND));
            let after = Some(Trigger::LeaderElected);
            rule.then.push(FaultRule { at, after, lasts, every: None, ..rule.clone() });
            rule
        })
    }

    /// Draws a periodic connection reset, if this seed has one. It exposes messages lost on a connection that is
    /// re-established immediately, which longer network faults would mask.
    pub(super) fn breaks(
        &self,
        kept: &[&'static Kind],
        members: u32,
        duration_ns: u64,
        sources: &impl Sources,
    ) -> Option<FaultRule> {
        let mut chance = sources.source("swarm breaks", 0);
        if members == 1 || chance.between(0, 1999) >= u64::from(self.unrest_permille) {
            return None;
        }
        let kind = kept.iter().find(|kind| kind.word == "reset")?;
        let group = if chance.between(0, 1) == 0 { Group::Leader } else { Group::Follower };
        let fault = Keys::chosen(&mut |_, _| 0, &[], |keys| kind.read(keys));
        // A member that loses its clients too has few requests left to retry.
        let link = Target::Link(Link { from: Group::Follower, to: Group::Leader });
        let target = if chance.between(0, 1) == 0 { link } else { Target::Group(group) };
        let mut rule = FaultRule::drawn(fault, target, duration_ns, false)?;
        rule.every = Some(RESET_INTERVAL);
        Some(rule)
    }
}
