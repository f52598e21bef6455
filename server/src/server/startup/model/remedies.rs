//! Follows every remedy that any member prints, and then those that are printed next, until all members serve.

use std::cell::RefCell;
use std::collections::BTreeSet;

use mettle_core::node::Fatal;
use mettle_core::node::wait_reasons::Wait;
use mettle_core::remedy::{Discards, Remedy, Step, WRONG_MACHINE, When, Whose};

use super::disk::{Store, Wal};
use super::log::{Log, Writes, key, voters};
use super::properties::Promise;
use super::{Budget, MACHINES, Machine, Run, World, name};
use crate::server::startup::{Effect, Exit};

/// How many remedies the operator follows, one after the other: one for each machine, and one more.
const REMEDIES_MAX: usize = MACHINES + 1;

thread_local! {
    /// The situations from which all remedies are known to work.
    static CURED: RefCell<BTreeSet<u64>> = RefCell::default();
}

/// The error is the run in which a promise has broken.
type Cure = Result<(), Box<Run>>;

fn once(situation: u64, cure: impl FnOnce() -> Cure) -> Cure {
    if !CURED.with_borrow(|cured| cured.contains(&situation)) {
        cure()?;
        CURED.with_borrow_mut(|cured| cured.insert(situation));
    }
    Ok(())
}

impl Machine {
    /// Returns the name and the remedies of the message that the member prints, as the server chooses them.
    fn message(&self) -> Option<(String, &'static [Remedy])> {
        if let Some(Effect::Exit(exit)) = self.exit.as_deref() {
            // The model's only other error is a file with another member's ids.
            let fatal = exit.clone().into_fatal(Fatal::LogLost, &[]);
            return Some((
                name(exit),
                if *exit == Exit::Fail { WRONG_MACHINE } else { fatal.remedies() },
            ));
        }
        let no_leader = Wait::Leader { silent: Vec::new() };
        let reason =
            self.reason().or(self.raft().filter(|raft| !raft.has_leader).map(|_| &no_leader))?;
        Some((name(reason), reason.remedies(self.options.kind())))
    }

    fn is_empty(&self) -> bool {
        self.disk.wal.as_ref().is_none_or(|wal| wal.boot.incarnation == 0)
            && self.disk.store.as_ref().is_none_or(|store| store.log.index() == 0)
    }
}

impl World {
    /// Returns whether the condition of a remedy that `m` prints is true, as far as an operator can find out.
    fn is_the_case(&self, m: usize, when: When) -> bool {
        let own = &self.machines[m];
        let team = self.team(m);
        let lists_url = |peer: usize| self.machines[peer].roster_urls().contains(&own.options.url);
        let lists_id = |peer: usize| {
            let peer = &self.machines[peer];
            let is_own = |id| peer.ids().map(|(cluster, _)| (cluster, id)) == own.ids();
            peer.roster().iter().any(|member| is_own(member.id))
        };
        let is_forked = |peer: usize| {
            own.disk.wal.as_ref().is_some_and(|wal| {
                wal.log.history.is_forked_from(&self.machines[peer].log().history)
            })
        };
        let serving = self.serving_peer(m);
        let is_down = |peer: &Machine| peer.process.is_none() && peer.exit.is_none();
        match when {
            When::PeersAreDown => team.iter().any(|&n| is_down(&self.machines[n])),
            When::WalIsUnmounted => own.disk.wal.is_none() && own.disk.unmounted.is_some(),
            When::QuorumIsLost => self.is_quorum_lost(m),
            When::QuorumIsLostButOneIsIntact => {
                self.is_quorum_lost(m) && self.newest(m, None).is_some()
            }
            When::ClusterWasReplaced => {
                self.host_of(m).is_some_and(|peer| !lists_id(peer) || is_forked(peer))
            }
            When::NeverAdded => own.is_empty() && serving.is_some_and(|peer| !lists_url(peer)),
            When::FlagsAreWrong => self.host_of(m).is_some_and(|peer| {
                lists_url(peer)
                    && own.is_empty()
                    && self.machines[peer].roster_urls() != own.options.listed
            }),
            When::ClusterRuns => self.host_of(m).is_some() && !own.options.joins,
            // Two processes must not share an id, so a directory that is in another machine has to come back first.
            When::ReusingMachine
                if team.iter().any(|&n| n != m && self.machines[n].disk.home == Some(m)) =>
            {
                false
            }
            When::KeepingTheirs | When::ReusingMachine => self.host_of(m).is_some(),
            When::ChangingRole => serving
                .is_some_and(|peer| !lists_url(peer) || self.machines[peer].config().len() > 2),
            When::KeepingTheirsWithoutQuorum => {
                serving.is_none() && self.newest(m, Some(m)).is_some()
            }
            When::ForceIsMistake => own.options.forces,
            When::DirectoryIsMisplaced => own.disk.home.is_some_and(|home| {
                let there = &self.machines[home];
                home != m
                    && team.contains(&home)
                    && (there.is_empty() || there.disk.home == Some(m))
            }),
            When::DirectoryWasMoved => {
                own.disk.readable_wal().is_some_and(|it| it.forgot.is_none())
            }
            When::KeepingOwn | When::ReadingData | When::SetAsideIsFull => true,
            When::RoleFlagIsWrong => {
                // An arbiter's old copy, of a member that has since become a data member.
                let has_changed =
                    own.disk.readable_wal().zip(serving).is_some_and(|(wal, peer)| {
                        let is_data = |log: &Log| log.data_members.contains(&wal.owner.1);
                        own.disk.store.as_ref().is_some_and(|store| store.is_keyless)
                            && !is_data(&wal.log)
                            && is_data(self.machines[peer].log())
                    });
                own.disk.home.is_none_or(|home| home == m) && !has_changed
            }
        }
    }

    /// Returns another member of the cluster that `m` can join: one that serves, or that lacks only new members.
    pub(super) fn host_of(&self, m: usize) -> Option<usize> {
        let lists =
            |n: &usize| self.machines[*n].roster_urls().contains(&self.machines[m].options.url);
        let awaiting =
            self.team(m).into_iter().find(|n| *n != m && self.awaits_newcomer(*n, m) && lists(n));
        self.serving_peer(m).or(awaiting)
    }

    /// Returns whether `m` has all its voters, but for one at the URL of `newcomer` that has never run.
    fn awaits_newcomer(&self, m: usize, newcomer: usize) -> bool {
        let own = &self.machines[m];
        let Some((cluster, _)) = own.raft().map(|raft| raft.ids) else { return false };
        let group = self.group(m);
        let is_present =
            |id: &u64| group.iter().any(|&n| self.machines[n].ids() == Some((cluster, *id)));
        let absent: Vec<_> = voters(own.config()).filter(|id| !is_present(id)).collect();
        own.log().index() > 0
            && own.config().iter().any(|member| {
                absent == [member.id]
                    && member.url == self.machines[newcomer].options.url
                    && !self.ghost.has_run.contains(&(cluster, member.id))
                    && own.disk.met.iter().all(|(met, _)| *met != member.id)
            })
    }

    /// No write depends on the wait for a member that has never run, so that is no lost quorum.
    fn is_quorum_lost(&self, m: usize) -> bool {
        let team = self.team(m);
        let is_coming = |n: &usize| self.machines[*n].is_empty() && self.host_of(*n).is_some();
        !team.iter().any(|n| self.machines[*n].leads_in_place() || is_coming(n))
    }

    /// Returns the writes that the members other than `except` could serve.
    fn intact_writes(&self, except: Option<usize>) -> Writes {
        let others = (0..MACHINES).filter(|n| Some(*n) != except).map(|n| &self.machines[n].disk);
        others.fold(0, |all, disk| {
            let store = disk.store.as_ref().filter(|store| !store.is_damaged);
            all | store.map_or(0, Store::writes) | disk.readable_wal().map_or(0, Wal::writes)
        })
    }
}

impl Run {
    /// Follows the messages as they are now, and as they are once all members have been started.
    pub(super) fn try_remedies(mut self) -> Cure {
        // These only keep situations apart that are the same to an operator.
        self.world.left = Budget::default();
        for machine in &mut self.world.machines {
            machine.backup = None;
            // Every remedy needs the network.
            machine.is_cut_off = false;
        }
        self.settle();
        let owed = self.world.intact_writes(None);
        self.follow_each(owed, REMEDIES_MAX)?;
        self.conclude(owed, REMEDIES_MAX)
    }

    /// Starts all members. Either they serve all the writes that are `owed`, or a remedy is printed that leads there.
    fn conclude(mut self, owed: Writes, left: usize) -> Cure {
        once(key((&self.world, owed, self.broken)), || {
            self.start_all();
            let machines = self.world.machines.iter().filter(|own| own.is_used());
            if machines.clone().all(Machine::serves) {
                let served = machines.fold(0, |all, own| all | own.log().writes);
                let ghost = &self.world.ghost;
                let is_kept = owed & !ghost.discarded & !served == 0 || ghost.failed.is_some();
                self.require(Promise::RemedyLosesWhatItSays, is_kept);
            } else if self.world.ghost.violated.is_none() {
                let has_remedy = left > 0 && self.follow_each(owed, left)?;
                self.require(Promise::WaitsHaveARemedy, has_remedy);
            }
            self.into_cure()
        })
    }

    fn into_cure(self) -> Cure {
        if self.world.ghost.violated.is_none() { Ok(()) } else { Err(Box::new(self)) }
    }

    /// Tries each remedy whose condition is true. Returns whether there is one that changes anything.
    fn follow_each(&self, owed: Writes, left: usize) -> Result<bool, Box<Run>> {
        let mut has_remedy = false;
        for m in 0..MACHINES {
            let Some((message, remedies)) = self.world.machines[m].message() else { continue };
            for remedy in remedies.iter().filter(|remedy| self.world.is_the_case(m, remedy.when)) {
                let mut run = self.branch();
                run.note(|| {
                    format!("The message {message} of m{} has the remedy {:?}", m + 1, remedy.when)
                });
                has_remedy |= remedy.when != When::ReadingData;
                run.follow(m, remedy, owed, left)?;
            }
        }
        Ok(has_remedy)
    }

    fn follow(mut self, m: usize, remedy: &Remedy, owed: Writes, left: usize) -> Cure {
        // Several members print the same remedy, and it makes no difference which of them are running.
        let is_common = remedy.steps[0] == Step::StopAll
            && !remedy.steps.contains(&Step::ForceThis)
            && !remedy.steps.contains(&Step::MoveAway(Whose::This));
        if is_common {
            for n in self.world.team(m) {
                self.world.machines[n].stop();
            }
        }
        let reader = if is_common { self.world.team(m)[0] } else { m };
        once(key((&self.world, owed, self.broken, remedy.steps, reader)), || {
            if remedy.discards == Discards::OnlyHere {
                let only_here =
                    self.world.machines[m].disk.copies() & !self.world.intact_writes(Some(m));
                self.world.ghost.discarded |= only_here;
            }
            let is_done = self.carry_out(m, remedy).is_some();
            let own = &self.world.machines[m];
            // A wrong `--arbiter` is a second mistake, with a message of its own.
            let has_wrong_kind = own.exit.as_deref() == Some(&Effect::Exit(Exit::WasDataMember));
            let serves = remedy.discards == Discards::Nothing || own.serves() || has_wrong_kind;
            self.require(Promise::RemedyWorks, is_done && serves);
            if remedy.when == When::ReadingData || self.world.ghost.violated.is_some() {
                return self.into_cure();
            }
            self.conclude(owed, left - 1)
        })
    }
}
