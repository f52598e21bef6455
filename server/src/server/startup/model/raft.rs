//! Raft, with atomic elections and commits that reach every connected member.

use std::time::Duration;

use super::disk::Listing;
use super::log::{Keyed, Log, Member, key, voters};
use super::process::Raft;
use super::{MACHINES, Machine, Run, World, say};

impl Machine {
    /// Returns the members that a running member reports and dials.
    pub(super) fn roster(&self) -> &[Member] {
        let Some(raft) = self.raft() else { return &[] };
        if self.log().members.is_empty() { &raft.members } else { &self.log().members }
    }

    /// Returns the members that Raft counts. One that joined counts none until its log names them.
    pub(super) fn config(&self) -> &[Member] {
        let Some(raft) = self.raft() else { return &[] };
        if self.log().members.is_empty() { &raft.founders } else { &self.log().members }
    }

    pub(super) fn roster_urls(&self) -> Vec<u8> {
        let mut urls: Vec<_> = self.roster().iter().map(|member| member.url).collect();
        urls.sort_unstable();
        urls
    }

    pub(super) fn is_sole_voter(&self) -> bool {
        self.raft().is_some_and(|raft| voters(self.config()).eq([raft.ids.1]))
    }

    fn position(&self) -> (u64, u64) {
        (self.log().last().term, self.log().index())
    }
}

impl World {
    /// Returns the running members that `m` dials, at the right URL.
    pub(super) fn dialled(&self, m: usize) -> Vec<usize> {
        let Some(raft) = self.machines[m].raft() else { return Vec::new() };
        let own = &self.machines[m];
        let is_listed = |peer: &Machine| {
            let Some((_, id)) = peer.raft().map(|theirs| theirs.ids) else { return false };
            let calls = peer
                .roster()
                .iter()
                .any(|member| (member.id, member.url) == (raft.ids.1, own.options.url));
            // A stream announces the URL of its sender.
            let is_found = |member: &Member| {
                member.url == peer.options.url || calls && own.greet(peer).is_ok()
            };
            id != raft.ids.1
                && own.roster().iter().any(|member| member.id == id && is_found(member))
        };
        self.peers(m, raft.ids.0).filter(|it| is_listed(it.1)).map(|it| it.0).collect()
    }

    /// Returns `m` and the members that exchange Raft messages with it.
    pub(super) fn group(&self, m: usize) -> Vec<usize> {
        let (own, mut group) = (&self.machines[m], self.dialled(m));
        group.retain(|&n| {
            own.greet(&self.machines[n]).is_ok() && self.machines[n].greet(own).is_ok()
        });
        group.push(m);
        group
    }

    pub(super) fn is_quorum(&self, m: usize, group: &[usize]) -> bool {
        let is_in = |id: &u64| {
            group.iter().any(|&n| self.machines[n].raft().is_some_and(|it| it.ids.1 == *id))
        };
        let config = self.machines[m].config();
        voters(config).filter(is_in).count() > voters(config).count() / 2
    }

    /// Returns the members that would vote for `m`, if it can win an election.
    pub(super) fn electors(&self, m: usize) -> Option<Vec<usize>> {
        let own = &self.machines[m];
        let id = own.raft().filter(|it| !it.has_leader)?.ids.1;
        let is_voter = |peer: &Machine| {
            voters(own.config()).any(|it| peer.raft().is_some_and(|raft| raft.ids.1 == it))
        };
        let mut group = self.group(m);
        // Members know each other's commit positions, and elect no log that ends before one of them.
        let is_newest = group.iter().all(|&n| self.machines[n].position() <= own.position());
        group.retain(|&n| is_voter(&self.machines[n]));
        group.retain(|&n| {
            let is_above = |raft: &Raft| raft.floor.is_none_or(|it| it <= own.position());
            self.machines[n].raft().is_some_and(|it| !it.has_leader && is_above(it))
                && !self.machines[n].log().history.overrules(&own.log().history)
        });
        // An arbiter leads only to pass its log on to a data member, to which it cannot send a snapshot.
        let data =
            || group.iter().map(|&n| &self.machines[n]).filter(|peer| !peer.options.is_arbiter);
        let is_needed = !own.options.is_arbiter
            || data().all(|peer| peer.position() < own.position())
                && data().any(|peer| peer.log().index() >= own.wal().start.index());
        let may_lead = is_needed && voters(own.config()).any(|it| it == id) && group.contains(&m);
        (may_lead && is_newest && self.is_quorum(m, &group)).then_some(group)
    }
}

impl Run {
    pub(super) fn elect(&mut self, m: usize, electors: &[usize]) {
        let term = 1 + self
            .world
            .group(m)
            .iter()
            .map(|&n| self.world.machines[n].wal().term)
            .max()
            .unwrap_or(0);
        say!(self, m, "is elected");
        self.check_election(m, electors);
        let own = &mut self.world.machines[m];
        let nonce = key((own.raft_mut().life, term));
        let log = own.log().with_marker(term, nonce, false);
        (own.raft_mut().leads, own.wal_mut().term) = (true, term);
        self.commit(m, &log);
        let own = &mut self.world.machines[m];
        own.raft_mut().leads = !own.options.is_arbiter;
    }

    /// Replicates and applies the leader's new log on all the members that it reaches.
    pub(super) fn commit(&mut self, leader: usize, log: &Log) {
        let (term, start) = (
            self.world.machines[leader].wal().term,
            self.world.machines[leader].wal().start.index(),
        );
        let sends_snapshots = !self.world.machines[leader].options.is_arbiter;
        for n in self.world.group(leader) {
            if !sends_snapshots && self.world.machines[n].log().index() < start {
                continue;
            }
            let peer = &mut self.world.machines[n];
            let old = peer.log().clone();
            let raft = peer.raft_mut();
            let ids = raft.ids;
            raft.has_leader = true;
            raft.met.retain(|id, met| {
                !log.removed.contains(id)
                    && log.life(*id).is_none_or(|(life, _)| met.outlasts(life))
            });
            let founders = raft.founders.clone();
            let (wal, needs_snapshot) = (peer.wal_mut(), old.index() < start);
            (wal.term, wal.log) = (term, log.clone());
            if needs_snapshot {
                wal.start = log.clone();
            }
            // A store stays empty until its first checkpoint.
            if let Some(store) =
                peer.disk.store.as_mut().filter(|it| needs_snapshot || it.log.index() > 0)
            {
                (store.log, store.is_installed) = (log.clone(), needs_snapshot);
            }
            if log.members != old.members && !log.members.is_empty() {
                peer.disk.members =
                    Some(Keyed::new(Listing { ids, founders, members: log.members.clone() }));
            }
            peer.disk.held = peer.disk.held.or((log.writes != 0).then_some(ids));
            if !self.world.ghost.has_run.contains(&ids) {
                self.world.ghost.has_run.push(ids);
                self.world.ghost.has_run.sort_unstable();
            }
            if let Some(met) = self.meet(leader, n) {
                met.promise(term, log.index());
            }
        }
    }

    /// Lets the running members do all that takes no timeout.
    pub(super) fn settle(&mut self) {
        for m in 0..MACHINES {
            // The only voter's election wins the race against any handshake.
            if self.world.machines[m].is_sole_voter() && !self.world.machines[m].serves() {
                self.elect(m, &[m]);
            }
        }
        loop {
            self.follow_leaders();
            let running = self.world.machines.iter().filter(|it| it.raft().is_some()).count();
            for m in 0..MACHINES {
                if self.world.machines[m].is_sole_voter() {
                    self.resume(m, Duration::ZERO);
                }
            }
            let failures: Vec<_> = (0..MACHINES).map(|m| self.shake_hands(m)).collect();
            for (m, failure) in
                failures.into_iter().enumerate().filter_map(|(m, it)| Some((m, it?)))
            {
                say!(self, m, "is rejected: {}", super::name(&failure));
                self.tell(m, Some(failure));
            }
            if running == self.world.machines.iter().filter(|it| it.raft().is_some()).count() {
                return self.check_sole_voters();
            }
        }
    }

    fn follow_leaders(&mut self) {
        for machine in self.world.machines.iter_mut().filter(|it| it.raft().is_some()) {
            machine.raft_mut().has_leader = false;
        }
        for m in 0..MACHINES {
            if !self.world.machines[m].raft().is_some_and(|it| it.leads) {
                continue;
            }
            let (world, own, group) = (&self.world, &self.world.machines[m], self.world.group(m));
            let term = group.iter().map(|&n| world.machines[n].wal().term).max().unwrap_or(0);
            let is_current = term == own.wal().term;
            if !is_current && own.is_sole_voter() {
                self.elect(m, &[m]);
            } else if !is_current || !world.is_quorum(m, &group) {
                self.world.machines[m].raft_mut().leads = false;
                continue;
            }
            let mut log = self.world.machines[m].log().clone();
            for peer in group.iter().map(|&n| &self.world.machines[n]) {
                if let Some(raft) =
                    peer.raft().filter(|raft| log.life(raft.ids.1) != Some(raft.life))
                {
                    log = log.with_life(raft.ids.1, raft.life, !peer.options.is_arbiter);
                }
            }
            self.commit(m, &log);
            for n in group {
                if self.world.machines[n].raft_mut().floor.take().is_some() {
                    self.tell(n, None);
                }
            }
        }
    }
}
