//! Decides which operator actions may start a new epoch (a history that lacks some acknowledged writes), and which
//! writes must survive into it.
//!
//! A restore and `--force-new-cluster` always may. A wipe or a restored old copy may only if the members that lack a
//! write can form a quorum. Even then the write must survive if a *witness*, a member that holds it, stayed reachable.

use std::collections::BTreeSet;

use mettle_checker::epochs::{Reset, Start};
use mettle_checker::history::Blob;

use super::SECOND_NS;
use super::copies::committed;
use super::site::Site;
use super::workload::key;
use crate::member::Member;

/// Window before an action in which a witness must have acknowledged a write, and no fault may be active (ns).
const BEFORE_NS: u64 = 3 * SECOND_NS;
/// Time that a witness needs, after the affected members restart, to stop them or bring them up to date (ns).
const AFTER_NS: u64 = 6 * SECOND_NS;

/// Records that a member has lost durable state, because its directory is new or was replaced.
#[derive(Clone, Copy, Debug)]
pub(super) struct Amnesia {
    since_ns: u64,
    /// A lower bound on the number of voters in the directory's member list. `None` for a new directory.
    voters: Option<usize>,
}

pub(super) struct Exposure {
    reset: Reset,
    witnessed: Option<Witnessed>,
}

/// Writes that must survive an action because a witness holds them, unless another fault occurs at about that time.
#[derive(Clone)]
struct Witnessed {
    writes: Vec<Blob>,
    action: u32,
    until_ns: u64,
    /// The members that run on an old copy of their data directory. They must catch up before `until_ns`.
    copies: Vec<Member>,
}

impl Site {
    pub(super) fn forget(&mut self, member: Member, voters: Option<usize>) {
        self.machine(member).amnesia = Some(Amnesia { since_ns: self.now_ns(), voters });
        // If this member was forced into a new cluster but has not served yet, its writes need not survive.
        let pending = |reset: &&mut Reset| {
            reset.member == Some(member.into())
                && self.writes.served_since(member, reset.at_ns).is_none()
        };
        for reset in self.exposures.iter_mut().map(|exposure| &mut exposure.reset).filter(pending) {
            (reset.member, reset.start) = (None, Start::Keeping(BTreeSet::new()));
        }
    }

    pub(super) fn amnesia(&self, member: Member) -> Option<Amnesia> {
        let amnesia = self.machines[&member].amnesia;
        amnesia.filter(|amnesia| self.writes.served_since(member, amnesia.since_ns).is_none())
    }

    /// Returns a lower bound on the number of voters in a member's configuration: the smallest size of the cluster
    /// since shortly before the member last served.
    pub(super) fn fewest_voters(&self, member: Member) -> usize {
        let acks = self.writes.acks();
        let last_ns = acks.iter().rfind(|ack| ack.member == member).map_or(0, |ack| ack.call_ns);
        let since =
            self.sizes.iter().filter(|(_, at_ns)| **at_ns >= last_ns.saturating_sub(BEFORE_NS));
        let put_back = self.amnesia(member).and_then(|amnesia| amnesia.voters);
        let fewest = since.map(|(size, _)| *size).chain(put_back).fold(self.voters(), usize::min);
        // Once an action may have lost data, the member may be in a different cluster than the operator assumes.
        if self.exposures.is_empty() { fewest } else { 1 }
    }

    fn expose(&mut self, start: Start, member: Option<Member>, overlaps: bool) -> &mut Exposure {
        let overlaps = overlaps || !self.exposures.is_empty() || !self.is_sound;
        let reset = Reset { at_ns: self.now_ns(), start, member: member.map(u64::from), overlaps };
        self.exposures.push(Exposure { reset, witnessed: None });
        self.is_sound = false;
        self.exposures.last_mut().expect("it was just added")
    }

    pub(super) fn expose_forced(&mut self, member: Member) {
        let held = self.held_by(member);
        let acks = self.writes.acks().into_iter().filter(|ack| held.contains(&ack.number));
        let kept = acks.map(|ack| key(ack.number)).collect();
        self.sizes.insert(1, self.now_ns());
        self.expose(Start::Keeping(kept), Some(member), true);
    }

    /// Records a restore. `overlaps` means that the old and new voters differ, so both clusters can have a quorum.
    pub(super) fn expose_restored(&mut self, group: &[Member], saved: Vec<Blob>, overlaps: bool) {
        let is_lagging = |member: &Member| self.fewest_voters(*member) < self.voters();
        let overlaps = overlaps || self.in_service().iter().chain(group).any(is_lagging);
        self.expose(Start::Snapshot(saved), None, overlaps);
    }

    /// Records the data loss that is permitted after an action has replaced the directories of `group`.
    pub(super) fn assess(&mut self, group: &[Member]) {
        let amnesiacs: Vec<_> =
            self.machines.keys().filter_map(|it| Some((*it, self.amnesia(*it)?))).collect();
        let is_amnesiac = |member: &Member| amnesiacs.iter().any(|(other, _)| other == member);
        let voters = self.roster.iter().filter(|(_, listed)| !listed.is_learner).map(|(it, _)| it);
        let healthy = voters.filter(|member| !is_amnesiac(member)).count();
        self.is_sound &= group.is_empty() || healthy > self.voters() / 2;
        let forced: Vec<_> =
            group.iter().copied().filter(|it| self.machines[it].flags.force).collect();
        for member in forced {
            self.expose_forced(member);
        }
        let quorum = |(member, amnesia): &(Member, Amnesia)| {
            let flags = &self.machines[member].flags;
            let founders = if flags.existing { self.voters() } else { flags.cluster.len() };
            amnesia.voters.unwrap_or(usize::MAX).min(founders.max(1)) / 2 + 1
        };
        let Some(quorum) = amnesiacs.iter().map(quorum).min().filter(|_| !group.is_empty()) else {
            return;
        };
        let copies: Vec<_> =
            amnesiacs.iter().filter(|(_, it)| it.voters.is_some()).map(|(it, _)| *it).collect();
        // Intact members detect an empty directory, but may form a quorum with an old copy.
        let accomplices = self.machines.keys().filter(|member| {
            is_amnesiac(member) || !copies.is_empty() && self.roster.contains_key(member)
        });
        let held: Vec<_> = accomplices.map(|member| self.held_by(*member)).collect();
        let acks = self.writes.acks();
        let is_kept =
            |number: &u32| held.iter().filter(|held| !held.contains(number)).count() < quorum;
        let kept: BTreeSet<_> =
            acks.iter().map(|ack| ack.number).filter(is_kept).map(key).collect();
        if kept.len() == acks.len() && amnesiacs.len() < quorum {
            return;
        }
        let (now_ns, running) = (self.now_ns(), self.run.cluster.running());
        let is_witness = |member: &&Member| {
            running.contains(member)
                && !is_amnesiac(member)
                && self.writes.served_since(**member, now_ns.saturating_sub(BEFORE_NS)).is_some()
        };
        // A witness connects only to the peer URLs in its own member list.
        let is_listed = |(member, _): &(Member, Amnesia)| {
            self.roster
                .get(member)
                .is_some_and(|listed| listed.url == self.machines[member].flags.peer_url)
        };
        let is_plain = self.exposures.is_empty() && amnesiacs.iter().all(is_listed);
        let witnesses =
            self.roster.iter().filter(|(_, it)| is_plain && !it.is_learner).map(|(it, _)| it);
        let held = witnesses
            .filter(is_witness)
            .flat_map(|member| committed(&self.held_by(*member), &acks));
        let (writes, action) = (held.map(key).collect(), self.action.id);
        let until_ns = now_ns + self.action.duration_ns + AFTER_NS;
        let witnessed = Witnessed { writes, action, until_ns, copies };
        // Each disjoint quorum can start its own epoch, for example each empty member whose flags list only itself.
        for _ in 0..(group.len() / quorum).max(1) {
            self.expose(Start::Keeping(kept.clone()), None, true).witnessed =
                Some(witnessed.clone());
        }
    }

    /// Returns whether no other fault or action disturbed the witnesses, and the old copies caught up in time.
    fn is_undisturbed(&self, at_ns: u64, witnessed: &Witnessed) -> bool {
        let Witnessed { action, until_ns, copies, .. } = witnessed;
        let disturbs = self.run.ledger.spans().into_iter().any(|span| {
            span.id != *action
                && span.start_ns < *until_ns
                && span.end_ns.is_none_or(|end_ns| end_ns + BEFORE_NS > at_ns)
        });
        let has_caught_up = |member: &Member| {
            self.writes.served_since(*member, at_ns).is_some_and(|ns| ns < *until_ns)
        };
        !disturbs && copies.iter().all(has_caught_up)
    }

    pub(super) fn resets(&self) -> Vec<Reset> {
        let reset = |Exposure { reset, witnessed }: &Exposure| {
            let mut reset = reset.clone();
            if let (Start::Keeping(kept), Some(witnessed)) = (&mut reset.start, witnessed)
                && self.is_undisturbed(reset.at_ns, witnessed)
            {
                kept.extend(witnessed.writes.iter().cloned());
            }
            reset
        };
        self.exposures.iter().map(reset).collect()
    }
}
