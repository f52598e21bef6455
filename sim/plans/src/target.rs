//! Resolves a fault's target to concrete running members, at the moment the fault fires.

use std::fmt;

use mettle_scenarios::fault::{Fault, Group, ImageFault, Link, Target};
use mettle_scenarios::plan::PlannedFault;

use crate::member::Member;
use crate::stream::{Stream, Streams};

/// The state of the members at one moment.
#[derive(Clone, Debug)]
pub struct ClusterView {
    /// The random streams used to choose members.
    pub streams: Streams,
    /// All members, ascending.
    pub members: Vec<Member>,
    /// The members whose process is running, ascending.
    pub running: Vec<Member>,
    /// The leader of the highest term so far.
    pub leader: Option<Member>,
    /// The members affected by the fault's earlier steps or by its trigger.
    pub struck: Vec<Member>,
}

/// The members that a fault affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedTarget {
    /// The target members, or the senders of a link.
    pub group: Vec<Member>,
    /// All other members, or the receivers of a link.
    pub rest: Vec<Member>,
    /// Whether the target is a link. If so, only traffic from `group` to `rest` is affected.
    pub link: bool,
}

impl ClusterView {
    /// Resolves a target with the random stream of fault `id`. Returns `None` if no running member matches.
    pub fn resolve(&self, id: u32, target: Target) -> Option<ResolvedTarget> {
        let mut stream = self.streams.open("fault-target", id.into(), 0);
        let resolved = match target {
            Target::Group(group) => {
                let group = self.members_of(group, &self.running, &mut stream);
                self.against_rest(group)
            }
            Target::Both([first, second]) => {
                let mut group = self.members_of(first, &self.running, &mut stream);
                let chosen_by_coin = matches!(second, Group::Any | Group::Follower);
                let free = |member: &Member| !(chosen_by_coin && group.contains(member));
                let among: Vec<Member> = self.running.iter().copied().filter(free).collect();
                group.extend(self.members_of(second, &among, &mut stream));
                group.sort_unstable();
                group.dedup();
                self.against_rest(group)
            }
            Target::Link(link) => {
                let (from, to) = self.link(link, &mut stream)?;
                ResolvedTarget { group: from, rest: to, link: true }
            }
        };
        (!resolved.group.is_empty()).then_some(resolved)
    }

    /// Resolves a fault's target. A swap of disks takes its second member from `candidates`.
    pub fn resolve_fault(
        &self,
        planned: &PlannedFault,
        candidates: &[Member],
    ) -> Option<ResolvedTarget> {
        let resolved = self.resolve(planned.id, planned.target)?;
        if planned.fault == Fault::Image(ImageFault::Swap) {
            return self.with_partner(planned.id, resolved, candidates);
        }
        Some(resolved)
    }

    /// Returns the target that separates `group` from all other members.
    pub fn against_rest(&self, group: Vec<Member>) -> ResolvedTarget {
        let others = self.members.iter().copied().filter(|member| !group.contains(member));
        ResolvedTarget { rest: others.collect(), group, link: false }
    }

    /// Extends a single-member target with a random partner from `candidates`. Returns `None` if there is none.
    pub fn with_partner(
        &self,
        id: u32,
        resolved: ResolvedTarget,
        candidates: &[Member],
    ) -> Option<ResolvedTarget> {
        if resolved.group.len() > 1 {
            return Some(resolved);
        }
        let mut stream = self.streams.open("fault-partner", id.into(), 0);
        let others = candidates.iter().copied().filter(|m| !resolved.group.contains(m));
        let others: Vec<Member> = others.collect();
        let mut group = resolved.group;
        group.extend(some(1, &others, &mut stream));
        group.sort_unstable();
        (group.len() > 1).then(|| self.against_rest(group))
    }

    /// Chooses the senders, then the receivers among the rest. If all members are senders, the receivers take priority.
    fn link(&self, link: Link, stream: &mut Stream) -> Option<(Vec<Member>, Vec<Member>)> {
        let without = |some: &[Member]| -> Vec<Member> {
            self.running.iter().copied().filter(|member| !some.contains(member)).collect()
        };
        let mut from = self.members_of(link.from, &self.running, stream);
        let others = without(&from);
        let to = if others.is_empty() {
            let to = self.members_of(link.to, &self.running, stream);
            from = without(&to);
            to
        } else {
            self.members_of(link.to, &others, stream)
        };
        (!from.is_empty() && !to.is_empty()).then_some((from, to))
    }

    fn members_of(&self, group: Group, among: &[Member], stream: &mut Stream) -> Vec<Member> {
        let leader = self.leader.filter(|leader| among.contains(leader));
        let followers: Vec<Member> =
            among.iter().copied().filter(|member| Some(*member) != self.leader).collect();
        let quorum = self.members.len() / 2 + 1;
        match group {
            Group::Member(number) => {
                among.iter().copied().filter(|m| u32::from(*m) == number).collect()
            }
            Group::Leader => leader.into_iter().collect(),
            Group::Follower => some(1, &followers, stream),
            Group::Any => some(1, among, stream),
            Group::Minority => some(quorum - 1, among, stream),
            Group::Majority => some(quorum, among, stream),
            Group::Some => {
                let count = 1 + stream.below(among.len() as u64) as usize;
                some(count, among, stream)
            }
            Group::All => among.to_vec(),
            Group::Struck => {
                among.iter().copied().filter(|member| self.struck.contains(member)).collect()
            }
        }
    }
}

/// Chooses `count` random members of `among`, and returns them in ascending order.
fn some(count: usize, among: &[Member], stream: &mut Stream) -> Vec<Member> {
    let mut left = among.to_vec();
    let mut chosen = Vec::new();
    while chosen.len() < count && !left.is_empty() {
        chosen.push(left.remove(stream.below(left.len() as u64) as usize));
    }
    chosen.sort_unstable();
    chosen
}

impl ResolvedTarget {
    /// Returns the numbers of the target members, or of both ends of a link.
    pub fn members(&self) -> Vec<u32> {
        self.group
            .iter()
            .chain(self.rest.iter().filter(|_| self.link))
            .copied()
            .map(u32::from)
            .collect()
    }
}

impl fmt::Display for ResolvedTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |f: &mut fmt::Formatter<'_>, members: &[Member]| {
            for (place, member) in members.iter().enumerate() {
                write!(f, "{}{member}", if place == 0 { "" } else { " " })?;
            }
            Ok(())
        };
        list(f, &self.group)?;
        if self.link {
            f.write_str(" -> ")?;
            list(f, &self.rest)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
