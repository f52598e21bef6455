//! A seed may draw two more faults that come again and again: one strikes every leader, one breaks connections.

use super::drawn::{UNSEATING, relapsing};
use super::{Swarm, draw};
use crate::fault::{FaultRule, Group, Kind, Target};
use crate::reader::Keys;
use crate::settings::{Random as _, Sources};
use crate::time::{Draw, SECOND};

/// From one break of connections to the next: by then a cluster has settled, and whatever was on the way
/// must be sent again as if nothing else had ever happened.
pub(super) const BREAKS: Draw = Draw::between(8 * SECOND, 14 * SECOND);

/// How long each leader is struck at most (ns): long enough for the others to elect somebody else.
const REIGNS: [u64; 4] = [SECOND, 2 * SECOND, 3 * SECOND, 4 * SECOND];

impl Swarm {
    /// A fault that strikes every leader, if this seed draws one.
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
        let may = kept.iter().filter(|kind| UNSEATING.contains(&kind.word));
        let kind = may.max_by_key(|kind| draw(sources, kind, "unrest", 0, u64::MAX))?;
        let draw = |what: &str, most| draw(sources, kind, &format!("unrest {what}"), 0, most);
        let fault =
            Keys::chosen(&mut |key, count| draw(key, count as u64 - 1) as usize, &[], kind.read);
        // At times a follower is struck with the leader: cut off together, two of five agree on what is old.
        let in_pairs = members > 3 && kind.targets.against_rest && draw("pair", 1) == 0;
        let leader = if in_pairs {
            Target::Both([Group::Leader, Group::Follower])
        } else {
            Target::Group(Group::Leader)
        };
        // At times it waits for an election, and strikes who has just won it.
        let waits = draw("after", 2) == 0;
        FaultRule::drawn(fault, leader, duration_ns, waits).map(|mut rule| {
            let reign_ns = REIGNS[draw("reign", REIGNS.len() as u64 - 1) as usize];
            rule.lasts = Draw::exactly(reign_ns);
            // At times the next leader is struck in the moment in which the last one comes back. A short reign
            // needs a rest: nobody else would lead in between, and nothing would be served.
            let is_prompt = draw("rest", 1) == 0 && reign_ns > REIGNS[0];
            let rest_ns = if is_prompt { SECOND / 50 } else { 2 * SECOND };
            // Without a pair all three others are needed, and one of them may have only just come back.
            let least_ns = if in_pairs { reign_ns + 2 * SECOND } else { reign_ns + 1 };
            rule.every = Some(Draw::between(least_ns, least_ns + rest_ns));
            relapsing(rule, draw)
        })
    }

    /// Connections that break now and then, if this seed draws them. Network faults that last are all
    /// that hides a loss on a connection that is there again at once.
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
        let fault = Keys::chosen(&mut |_, _| 0, &[], kind.read);
        let mut rule = FaultRule::drawn(fault, Target::Group(group), duration_ns, false)?;
        rule.every = Some(BREAKS);
        Some(rule)
    }
}
