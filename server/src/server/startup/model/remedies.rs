//! An operator who does what the messages in `wait_reasons` say, and nothing else.

use mettle_core::node::Loss;
use mettle_core::node::wait_reasons::Wait;

use super::disk::bits;
use super::log::{Member, voters};
use super::process::LONG;
use super::{MACHINES, Machine, Run, name, say};
use crate::server::startup::{Exit, Marker};

/// How many messages the operator follows, one after the other.
const MESSAGES_MAX: usize = 4;
/// How often each process gets to run after a remedy, if the world keeps changing.
const ROUNDS_MAX: usize = 8;

impl Run {
    /// Returns whether the remedies lead to service. Where a message offers a choice, `keeps_own` makes it.
    pub(super) fn is_cured(&mut self, mut m: usize, keeps_own: bool) -> bool {
        for message in 0..=MESSAGES_MAX {
            let own = &self.world.machines[m];
            if own.serves() || self.world.ghost.violated.is_some() {
                return own.serves();
            }
            let (reason, exit, is_usable) =
                (own.reason().cloned(), self.exits[m].clone(), own.has_usable_files());
            let what = reason.as_ref().map(name).or(exit.as_ref().map(name));
            self.note(|| {
                format!(
                    "The operator reads the message {} of m{}",
                    what.as_deref().unwrap_or("Leader"),
                    m + 1
                )
            });
            match (reason, exit) {
                (Some(Wait::Conflict { .. } | Wait::Forked { .. }), _) if keeps_own => {
                    self.force(m);
                }
                (Some(Wait::Conflict { .. }), _) => m = self.yield_to_others(m),
                (Some(Wait::Forked { .. }), _) => self.move_away(m),
                (Some(Wait::SetAsideFull), _) => {
                    self.world.machines[m].disk.is_full = false;
                    self.run_until_quiet(&[m]);
                }
                // A force needs both files, and its refusal says so.
                (_, Some(Exit::NotForced(_) | Exit::StateLost(_))) if !is_usable => self.salvage(m),
                // All other waits first ask for the peers to be started and for the network to be repaired.
                _ if message == 0
                    || self.world.machines.iter().any(|it| it.is_cut_off)
                    || !self.has_started_all =>
                {
                    self.start_all();
                }
                // These exits end the wait with an answer, which must be true.
                (_, Some(Exit::Removed(_) | Exit::Fail)) if self.is_removed(m) => return true,
                (_, Some(Exit::NotAMember)) => {
                    return self
                        .world
                        .machines
                        .iter()
                        .all(|it| !it.serves() || !self.is_listed_by(m, it));
                }
                // "Correct that flag": its cluster no longer exists, so the flags found a new one.
                (Some(Wait::Cluster), _)
                    if self.world.machines.iter().all(|it| !self.is_listed_by(m, it)) =>
                {
                    self.salvage(m);
                }
                (_, Some(Exit::WrongMachine { found, .. }))
                    if self.is_misplaced(m, found.member_id) =>
                {
                    return true;
                }
                (_, Some(Exit::NotForced(_))) => {
                    self.world.machines[m].options.forces = false;
                    self.start_all();
                }
                _ if self.is_quorum_lost(m) => m = self.recover(m),
                _ => return false,
            }
        }
        self.world.machines[m].serves()
    }

    /// Runs these machines under a supervisor, with the clock advancing, until nothing changes.
    pub(super) fn run_until_quiet(&mut self, machines: &[usize]) {
        for _ in 0..ROUNDS_MAX {
            let before = self.world.clone();
            for &m in machines {
                let is_final = self.exits[m].as_ref().is_some_and(|it| {
                    !matches!(it, Exit::Restart | Exit::Wiped(..) | Exit::Contradicted(_))
                });
                if self.world.machines[m].process.is_none() && !is_final {
                    self.start(m);
                    self.settle();
                }
            }
            for m in 0..MACHINES {
                if let Some(electors) = self.world.electors(m) {
                    self.elect(m, &electors);
                    self.settle();
                }
            }
            for m in 0..MACHINES {
                if self.world.machines[m].is_starting() {
                    self.resume(m, LONG);
                    self.settle();
                }
            }
            if self.world == before {
                return;
            }
        }
    }

    pub(super) fn start_all(&mut self) {
        (self.exits, self.has_started_all) = (Default::default(), true);
        for machine in &mut self.world.machines {
            machine.is_cut_off = false;
        }
        self.settle();
        self.run_until_quiet(
            &(0..MACHINES).filter(|&m| self.world.machines[m].is_used()).collect::<Vec<_>>(),
        );
    }

    /// Stops all members, and starts one with the flag: once without it first, if it is already set.
    fn force(&mut self, m: usize) {
        self.stop_all();
        for forces in
            [false, true].into_iter().skip(usize::from(!self.world.machines[m].options.forces))
        {
            let own = &mut self.world.machines[m];
            (own.process, own.options.forces, self.exits[m]) = (None, forces, None);
            say!(
                self,
                m,
                "is {} --force-new-cluster",
                if forces { "given" } else { "relieved of" }
            );
            self.run_until_quiet(&[m]);
        }
    }

    fn move_away(&mut self, m: usize) {
        let (own, ghost) = (&mut self.world.machines[m], &mut self.world.ghost);
        let copies = std::mem::take(&mut own.disk).copies();
        (ghost.moved_away, ghost.discarded, own.process) =
            (ghost.moved_away | copies, ghost.discarded | copies, None);
        say!(self, m, "has its directory moved away");
        self.start_all();
    }

    /// Keeps the other members' history in a conflict. Returns the machine that must then serve.
    fn yield_to_others(&mut self, m: usize) -> usize {
        self.start_all();
        let cluster = self.world.machines[m].ids().map_or(0, |it| it.0);
        if self.world.peers(m, cluster).any(|it| it.1.serves()) {
            self.move_away(m);
            return m;
        }
        let other = self.newest(cluster, Some(m)).unwrap_or(m);
        self.force(other);
        other
    }

    /// Forces the member with the newest data, or else restores a snapshot. Returns the machine that must then serve.
    fn recover(&mut self, m: usize) -> usize {
        let newest = self.world.machines[m].ids().and_then(|it| self.newest(it.0, None));
        match newest {
            Some(newest) => self.force(newest),
            None => self.salvage(m),
        }
        newest.unwrap_or(m)
    }

    fn salvage(&mut self, m: usize) {
        self.stop_all();
        let (writes, own) = (self.world.copies(), &mut self.world.machines[m]);
        (own.options.listed, self.exits[m]) = (vec![own.options.url], None);
        self.restore(m, writes);
        self.run_until_quiet(&[m]);
    }

    /// Returns the machine with the newest usable data of a cluster.
    fn newest(&self, cluster: u64, except: Option<usize>) -> Option<usize> {
        let is_usable = |(n, it): &(usize, &Machine)| {
            let Some((own, id)) = it.ids().filter(|_| Some(*n) != except && it.has_usable_files())
            else {
                return false;
            };
            own == cluster
                && it.log().index() > 0
                && !self.is_removed(*n)
                && !self.is_misplaced(*n, id)
        };
        self.world
            .machines
            .iter()
            .enumerate()
            .filter(is_usable)
            .max_by_key(|it| it.1.log().last())
            .map(|it| it.0)
    }

    /// Returns the member lists in the files of all machines with this cluster id.
    fn lists(&self, m: usize) -> impl Iterator<Item = &[Member]> {
        let cluster = self.world.machines[m].ids().map(|it| it.0);
        let files = self.world.machines.iter().filter_map(|it| it.disk.members.as_deref());
        files.filter(move |it| cluster.is_none_or(|own| own == it.ids.0)).map(|it| &it.members[..])
    }

    fn is_removed(&self, m: usize) -> bool {
        let own = &self.world.machines[m];
        let (cluster, id) = own.ids().unwrap_or_else(|| own.options.ids());
        let mut wals = self.world.machines.iter().filter_map(|it| it.disk.wal.as_ref());
        own.disk.was_removed || wals.any(|it| it.owner.0 == cluster && it.log.removed.contains(&id))
    }

    fn is_listed_by(&self, m: usize, peer: &Machine) -> bool {
        peer.roster().iter().any(|it| it.url == self.world.machines[m].options.url)
    }

    fn is_misplaced(&self, m: usize, id: u64) -> bool {
        self.lists(m)
            .flatten()
            .any(|it| it.url == self.world.machines[m].options.url && it.id != id)
    }

    /// Returns whether the voters with intact files and one history are too few, so that starting them cannot help.
    fn is_quorum_lost(&self, m: usize) -> bool {
        let own = &self.world.machines[m];
        let Some((cluster, id)) = own.ids() else {
            return !self.world.machines.iter().any(Machine::serves);
        };
        let mut serving =
            self.world.peers(m, cluster).map(|it| it.1).filter(|it| it.serves()).peekable();
        if serving.peek().is_some() {
            // A restore or a force has replaced its cluster, and no peer that it knows can report that.
            return serving.all(|it| {
                it.roster().iter().all(|it| it.id != id)
                    && !(own.knows(it) && it.log().removed.contains(&id))
            });
        }
        let Some(newest) = self.newest(cluster, None).map(|n| &self.world.machines[n]) else {
            return true;
        };
        let Some(file) = newest.disk.members.as_ref() else { return true };
        let has_state = newest.disk.loss().is_none() && newest.wal().forgot.is_none();
        let is_intact = |member: &&Member| {
            self.world.machines.iter().any(|it| {
                (it.ids(), it.options.url) == (Some((cluster, member.id)), member.url)
                    && (it.has_usable_files() || has_state && it.disk.loss() == Some(Loss::State))
                    && it.trusts_wal()
                    && it.wal().forgot.is_none()
                    && !it.disk.is_contradicted
                    && !it.log().history.is_forked_from(&newest.log().history)
            })
        };
        file.members.iter().filter(|it| !it.is_learner).filter(is_intact).count()
            <= voters(&file.members).count() / 2
    }
}

impl Machine {
    /// A repair that crashes just before its end is repeated, although the new WAL is complete.
    fn trusts_wal(&self) -> bool {
        self.disk.markers & bits([Marker::LogDamaged]) == 0
    }

    fn has_usable_files(&self) -> bool {
        self.trusts_wal()
            && self.disk.loss().is_none_or(|it| it == Loss::State && self.wal().start.index() == 0)
    }
}
