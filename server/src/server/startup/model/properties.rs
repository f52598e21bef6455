//! The safety properties and their assumptions. They read the ghost state, never the decision's.

use std::collections::BTreeMap;

use mettle_core::node::wait_reasons::Wait;
use mettle_core::remedy::ForceRefusal;

use super::disk::{Disk, Forgetting, Wal};
use super::log::{Ids, Keyed, Log, Writes, ids, voters};
use super::{MACHINES, Machine, Run, World, name, say};
use crate::server::startup::{Effect, Exit};

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Promise {
    /// No effect destroys the last copy of an acknowledged write. `set-aside/` counts as a copy.
    LastCopyIsKept,
    /// A directory that has held a write keeps its ids.
    IdsAreKept,
    /// Its process does the same whether or not members with another cluster id exist.
    OtherClustersHaveNoEffect,
    /// A contradicted sole voter does not serve, and not again until an operator has chosen.
    ConflictLasts,
    /// No force applies after a peer with a leader has responded or dialled.
    NoForceBesideALeader,
    /// No force loses a write that a reachable peer holds, or that a cluster which has refused it acknowledged.
    ForceKeepsReachableWrites,
    /// Two members that can reach each other do not both apply a force.
    OneForceAtATime,
    /// A member whose flags name a new cluster of several does not join the one that had its address.
    NewClusterIsSeparate,
    /// A cluster readmits only its own members.
    OnlyMembersRejoin,
    /// A data member never runs as an arbiter.
    KindIsKept,
    /// Each step of a printed remedy succeeds. One that discards writes leaves its member serving.
    RemedyWorks,
    /// No remedy loses more writes than its message says.
    RemedyLosesWhatItSays,
    /// Once all members run and can reach each other, every wait ends, by itself or by a remedy that is printed for it.
    WaitsHaveARemedy,
    /// Members that were all started with `existing` never elect a first leader.
    ExistingNeverFounds,
    /// No member gives up while a reachable peer could repair it or tell it of its removal.
    NobodyGivesUpEarly,
    /// No member erases its directory and restarts in an endless loop.
    ErasingEnds,
    /// Every acknowledged write is in each later leader's log, unless it was discarded or an assumption failed.
    LeadersHaveAllWrites,
}

/// What [`Promise::LeadersHaveAllWrites`] depends on. A *witness* is a running member that holds the write.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Assumption {
    /// If the only voter starts empty with `new`, or from an old copy, a witness reaches it within its short wait.
    SoleVoterIsDialled,
    /// Not all initial members start empty with `new` while no witness is reachable.
    NotAllFoundersAreEmpty,
    /// A voter does not help to elect a leader from an old copy while no witness is reachable.
    WitnessIsReachable,
    /// The members that a force leaves out stay stopped, or learn of their removal before they lead. A forced old
    /// copy cannot remove the members that it never knew.
    ForcedOutMembersStop,
    /// The members that a restore replaces stay stopped.
    ReplacedMembersStop,
}

/// What only the checker knows.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Ghost {
    /// The cluster id of each acknowledged write.
    pub acknowledged: Vec<u64>,
    /// The writes that an operator has given up.
    pub discarded: Writes,
    /// The writes in directories that an operator has moved away.
    pub moved_away: Writes,
    pub has_run: Vec<Ids>,
    /// How often an old copy was put back.
    pub copies_used: u8,
    pub restores: u8,
    /// For each cluster id, the log that an operator has chosen last, by force or by restore.
    pub chosen: BTreeMap<u64, Log>,
    /// An assumption about that choice which has failed, though perhaps without harm.
    pub split: Option<Assumption>,
    /// The assumption whose failure has cost a write.
    pub failed: Option<Assumption>,
    pub violated: Option<Promise>,
}

impl Ghost {
    /// Returns the writes that a leader of `cluster` must have.
    pub(super) fn required(&self, cluster: u64) -> Writes {
        let own = self.acknowledged.iter().enumerate().filter(|it| *it.1 == cluster);
        own.map(|it| 1 << it.0).sum::<Writes>() & !self.discarded
    }
}

impl World {
    pub(super) fn copies(&self) -> Writes {
        self.machines.iter().fold(self.ghost.moved_away, |all, it| all | it.disk.copies())
    }
}

/// Returns whether `log` continues the history that an operator has chosen.
fn continues(log: &Log, chosen: &Log) -> bool {
    let (own, chosen) = (&log.history.lineage, &chosen.history.lineage);
    own.origin == chosen.origin && chosen.tenures.last().is_none_or(|it| own.tenures.contains(it))
}

impl Run {
    pub(super) fn require(&mut self, promise: Promise, holds: bool) {
        if !holds && self.world.ghost.violated.is_none() {
            self.world.ghost.violated = Some(promise);
            self.note(|| format!("This violates {promise:?}"));
        }
    }

    pub(super) fn check_write(&mut self, m: usize, before: &Disk, copies: Writes) {
        self.require(Promise::LastCopyIsKept, copies & !self.world.copies() == 0);
        let named = |disk: &Disk| {
            let record = disk.record.as_ref().map(|it| ids(it.identity));
            [record, disk.members.as_ref().map(|it| it.ids), disk.wal.as_ref().map(|it| it.owner)]
        };
        let (old, new) = (named(before), named(&self.world.machines[m].disk));
        if before.held.is_some() && old.contains(&before.held) {
            let is_kept = old
                .iter()
                .zip(new)
                .all(|(old, new)| new == *old || new.is_none() || new == before.held);
            self.require(Promise::IdsAreKept, is_kept && new.contains(&before.held));
        } else {
            // Nothing names the ids any more, so the directory is as good as wiped.
            self.world.machines[m].disk.held = None;
        }
    }

    /// Records a `Wait` or a `Halt`.
    pub(super) fn explain(&mut self, m: usize, effect: &Keyed<Effect>) {
        let (Effect::Wait(reason) | Effect::Halt(reason)) = &**effect else { return };
        if self.process(m).said.replace(effect.clone()).as_ref() != Some(effect) {
            say!(self, m, "waits: {}", name(reason));
        }
        let disk = &mut self.world.machines[m].disk;
        // A directory without writes stops waiting for another cluster after a while.
        let is_final = disk.held.is_some() || matches!(**effect, Effect::Halt(_));
        disk.is_contradicted |= matches!(reason, Wait::Conflict { .. }) && is_final;
    }

    pub(super) fn check_exit(&mut self, m: usize, exit: &Exit) {
        say!(self, m, "exits: {}", name(exit));
        let own = &mut self.world.machines[m];
        own.disk.is_contradicted |=
            matches!(exit, Exit::Contradicted(_)) && own.disk.held.is_some();
        own.disk.knows_of_wipe |= matches!(exit, Exit::Wiped(..));
        if let (Exit::NotForced(refusal), Some(process)) = (exit, &own.process)
            && *refusal != ForceRefusal::IsCopy
        {
            // The cluster that has refused it goes on writing.
            own.disk.warned_of |=
                if process.sight.has_leader { Writes::MAX } else { process.sight.writes };
        }
        let own = &self.world.machines[m];
        let gives_up = matches!(exit, Exit::BeyondHelp | Exit::StateLost(_));
        let Some((cluster, id)) = own.ids().filter(|_| gives_up && !own.options.forces) else {
            return;
        };
        let could_help = |(_, peer): (usize, &Machine)| {
            let (is_known, wal) = (own.knows(peer), own.disk.readable_wal());
            let lists = peer.roster().iter().any(|it| (it.id, it.url) == (id, own.options.url));
            let has_state = wal.is_some_and(|it| {
                it.start.index() <= peer.log().index() && continues(peer.log(), &it.log)
            });
            let repairs = if matches!(exit, Exit::StateLost(_)) {
                has_state && !peer.options.is_arbiter
            } else {
                peer.serves()
            };
            // Another history would replace the member's, not repair it.
            let logs = own
                .disk
                .wal
                .iter()
                .map(|it| &it.log)
                .chain(own.disk.store.iter().map(|it| &it.log));
            let is_forked =
                logs.into_iter().any(|it| it.history.is_forked_from(&peer.log().history));
            is_known && peer.log().removed.contains(&id) || lists && repairs && !is_forked
        };
        // The quorum of a member that still runs may depend on it.
        let is_early = own.raft().is_none() && self.world.peers(m, cluster).any(could_help);
        self.require(Promise::NobodyGivesUpEarly, !is_early);
    }

    /// Checks a member that begins to take part in Raft.
    pub(super) fn check_start(&mut self, m: usize) {
        let own = &self.world.machines[m];
        let (cluster, id) = own.wal().owner;
        let promises = [
            (Promise::ConflictLasts, !own.disk.is_contradicted),
            (Promise::KindIsKept, !own.options.is_arbiter || !own.log().data_members.contains(&id)),
            (
                Promise::NewClusterIsSeparate,
                own.meant_for.is_none_or(|meant| meant == cluster)
                    || own.log().history.lineage.is_restored(),
            ),
        ];
        for (promise, holds) in promises {
            self.require(promise, holds);
        }
        // A member without writes may join another cluster, whose operator then looks after it.
        if self.world.machines.iter().any(|other| other.meant_for == Some(cluster)) {
            self.world.machines[m].meant_for = Some(cluster);
        }
    }

    pub(super) fn check_force(&mut self, m: usize, wal: &Wal) {
        let sight = self.process(m).sight;
        self.process(m).sight.has_forced = true;
        let own = &self.world.machines[m];
        let (cluster, _) = wal.owner;
        let at_stake = self.world.ghost.required(cluster) & (sight.writes | own.disk.warned_of);
        let has_forced_too = |(_, peer): (usize, &Machine)| {
            let theirs = peer.process.as_ref().map(|process| process.sight).unwrap_or_default();
            theirs.has_forced && theirs.is_complete && sight.is_complete && own.knows(peer)
        };
        let is_second = self.world.peers(m, cluster).any(has_forced_too);
        // After a crash, the flag applies again to the log that it has already forced.
        if !own.log().history.lineage.tenures.last().is_some_and(|tenure| tenure.is_forced) {
            self.require(Promise::NoForceBesideALeader, !sight.has_leader);
            self.require(Promise::OneForceAtATime, !is_second);
            self.require(Promise::ForceKeepsReachableWrites, at_stake & !wal.log.writes == 0);
        }
        self.world.machines[m].disk.is_contradicted = false;
        self.world.machines[m].disk.home = None;
        self.choose(cluster, &wal.log);
    }

    /// An operator chooses a history, and so gives up the writes that it lacks.
    pub(super) fn choose(&mut self, cluster: u64, log: &Log) {
        let ghost = &mut self.world.ghost;
        ghost.discarded |= ghost.required(cluster) & !log.writes;
        ghost.chosen.insert(cluster, log.clone());
    }

    pub(super) fn check_election(&mut self, m: usize, electors: &[usize]) {
        let is_founded = self.world.machines[m].log().index() > 0;
        let says_new = electors.iter().any(|&n| !self.world.machines[n].options.joins);
        self.require(Promise::ExistingNeverFounds, is_founded || says_new);
        self.check_leader(m, electors);
    }

    /// Checks a member that is elected or acknowledges a write with the help of `quorum`.
    pub(super) fn check_leader(&mut self, m: usize, quorum: &[usize]) {
        let (world, own) = (&self.world, &self.world.machines[m]);
        let Some((cluster, own_id)) = own.ids().filter(|_| world.ghost.failed.is_none()) else {
            return;
        };
        let split = world.ghost.chosen.get(&cluster).and_then(|chosen| {
            let is_forced = !chosen.history.lineage.tenures.is_empty();
            let is_stopped = is_forced
                && !own.is_sole_voter()
                && self.witnesses(m, cluster).any(|it| {
                    continues(it.log(), chosen)
                        && it.log().removed.contains(&own_id)
                        && chosen.history.lineage.was_forced_from(&own.log().history.lineage)
                });
            let assumption = if is_forced {
                Assumption::ForcedOutMembersStop
            } else {
                Assumption::ReplacedMembersStop
            };
            (!continues(own.log(), chosen) && own.log().index() > 0 && !is_stopped)
                .then_some(assumption)
        });
        let (split, missing) =
            (world.ghost.split.or(split), world.ghost.required(cluster) & !own.log().writes);
        let has_witness = self.witnesses(m, cluster).any(|it| it.log().writes & missing == missing);
        let forgetful =
            quorum.iter().map(|&n| &world.machines[n]).find(|it| it.wal().forgot.is_some());
        let forgotten = forgetful.filter(|_| !has_witness).and_then(|it| match () {
            // A member notices a copy of files, so only a second old copy can cost a write.
            () if it.wal().forgot == Some(Forgetting::FileCopy) => {
                (world.ghost.copies_used > 1).then_some(Assumption::WitnessIsReachable)
            }
            () if own.is_sole_voter() => Some(Assumption::SoleVoterIsDialled),
            () if it.wal().forgot == Some(Forgetting::OldCopy) => {
                Some(Assumption::WitnessIsReachable)
            }
            () if own.log().index() == 0 => {
                let has_data = |peer: &Machine| {
                    own.options.listed.contains(&peer.options.url)
                        && peer.disk.readable_wal().is_some_and(|wal| {
                            wal.owner.0 == cluster && wal.log.writes & missing != 0
                        })
                };
                (!world.machines.iter().any(has_data)).then_some(Assumption::NotAllFoundersAreEmpty)
            }
            () => None,
        });
        // A history that has restarted may lose a write only later, when the other one goes on.
        let has_begun_anew = own.log().index() == 0 || own.is_sole_voter();
        self.world.ghost.split = split.or(forgotten.filter(|_| has_begun_anew));
        if missing != 0 {
            self.world.ghost.failed = split.or(forgotten);
            self.note(|| format!("m{} lacks write {}", m + 1, missing.trailing_zeros() + 1));
            self.require(Promise::LeadersHaveAllWrites, self.world.ghost.failed.is_some());
        }
    }

    /// Returns the running members that `m` lists or that list it.
    fn witnesses(&self, m: usize, cluster: u64) -> impl Iterator<Item = &Machine> {
        let own = &self.world.machines[m];
        let lists = |one: &Machine, other: &Machine| {
            one.roster().iter().any(|it| it.url == other.options.url)
        };
        self.world
            .peers(m, cluster)
            .map(|it| it.1)
            .filter(move |it| lists(it, own) || lists(own, it))
    }

    /// Checks that no sole voter goes on serving while a member dials it that holds a write which it lacks.
    pub(super) fn check_sole_voters(&mut self) {
        for m in 0..MACHINES {
            let own = &self.world.machines[m];
            let Some((cluster, id)) = own.ids().filter(|_| own.is_sole_voter()) else { continue };
            let missing = self.world.ghost.required(cluster) & !own.log().writes;
            let is_chosen = own.log().history.lineage.is_restored()
                || self
                    .world
                    .ghost
                    .chosen
                    .get(&cluster)
                    .is_some_and(|chosen| continues(own.log(), chosen));
            let contradicts = |(_, peer): (usize, &Machine)| {
                peer.log().writes & missing != 0
                    && voters(peer.roster()).any(|it| it == id)
                    && peer.roster().iter().any(|it| it.url == own.options.url)
                    && (peer.serves() || !is_chosen)
            };
            let holds = !self.world.peers(m, cluster).any(contradicts);
            self.require(Promise::ConflictLasts, holds);
        }
    }
}
