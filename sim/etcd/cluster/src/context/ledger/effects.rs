//! Decides, once the run has ended, which faults had an effect, and on which members.

use std::collections::{BTreeMap, BTreeSet};

use mettle_reports::verdict::FaultCount;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::disk::{DiskEffect, DiskHandle};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::FaultLedger;
use crate::client::recorder::Recorder;

/// A condition under which a fault counts as effective. It is evaluated after the run.
#[derive(Clone, Copy, Debug)]
pub enum Effect {
    /// The effect has already been observed.
    Seen,
    /// The fault's disk counters satisfy a predicate.
    OnDisk {
        /// The predicate.
        seen: fn(DiskEffect) -> bool,
    },
    /// A member read its disk at a start after `since_ns`, successfully or not.
    Started {
        /// The member.
        member: Member,
        /// The earliest time at which it could start (ns).
        since_ns: u64,
    },
    /// A member responded to a client after `since_ns`.
    Served {
        /// The member.
        member: Member,
        /// The time of its restart (ns).
        since_ns: u64,
    },
    /// A request sent to a member in this interval was slow or got no response.
    Slowed {
        /// The member.
        member: Member,
        /// Start of the interval (ns).
        from_ns: u64,
        /// End of the interval (ns).
        to_ns: u64,
        /// Minimum latency that counts as slow (ns).
        least_ns: u64,
    },
    /// A request sent to a member in this interval got no response.
    Missed {
        /// The member.
        member: Member,
        /// Start of the interval (ns).
        from_ns: u64,
        /// End of the interval (ns).
        to_ns: u64,
    },
}

impl FaultLedger {
    /// Returns the counters of each action. `started` returns whether a member has read its disk since a time.
    pub(crate) fn counts(
        &self,
        actions: &[PlannedFault],
        history: &Recorder,
        disks: &DiskHandle,
        started: &dyn Fn(Member, u64) -> bool,
    ) -> Vec<FaultCount> {
        let mut state = self.state();
        let affected_by = |id: u32, effect: &Effect| {
            let mut struck = state.struck.get(&id).cloned().unwrap_or_default();
            let (member, is_seen) = match *effect {
                Effect::Seen => return Some(struck),
                Effect::OnDisk { seen } => {
                    struck.retain(|member| seen(disks.effect_on(*member, FaultId(id))));
                    return seen(disks.effect(FaultId(id))).then_some(struck);
                }
                Effect::Started { member, since_ns } => (member, started(member, since_ns)),
                Effect::Served { member, since_ns } => {
                    (member, history.served_since(member, since_ns))
                }
                Effect::Slowed { member, from_ns, to_ns, least_ns } => (
                    member,
                    history.unanswered_between(member, from_ns, to_ns)
                        || history.slow_between(member, from_ns..=to_ns, least_ns),
                ),
                Effect::Missed { member, from_ns, to_ns } => {
                    (member, history.unanswered_between(member, from_ns, to_ns))
                }
            };
            is_seen.then(|| vec![member])
        };
        let mut affected: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
        for (id, effects) in &state.effects {
            for members in effects.iter().filter_map(|effect| affected_by(*id, effect)) {
                affected.entry(*id).or_default().extend(members.into_iter().map(u32::from));
            }
        }
        state.affected = affected;
        let count = |planned: &PlannedFault| FaultCount {
            name: planned.fault.word().to_owned(),
            armed: 1,
            fired: state.spans.iter().filter(|span| span.id == planned.id).count() as u64,
            skipped: u64::from(state.skipped.contains(&planned.id)),
            effect: u64::from(state.affected.contains_key(&planned.id)),
        };
        actions.iter().map(count).collect()
    }

    /// Returns the members that each fault with an effect has affected, by the fault's id.
    pub(crate) fn affected_members(&self) -> BTreeMap<u32, BTreeSet<u32>> {
        self.state().affected.clone()
    }
}
