//! What peers answer, whom they reject, and Raft with atomic elections and commits.

use std::time::Duration;

use mettle_core::identity::BootId;
use mettle_core::peer::{Caller, Condition, PeerStatus, Report, Roster};

use super::disk::Listing;
use super::log::{
    Ids, Keyed, Life, Log, Member, identity, ids, key, records, url, url_number, voters,
};
use super::process::{Raft, Step};
use super::{MACHINES, Machine, Run, World, say};
use crate::server::startup::{Contact, Effect, Event, Failure, Reply, Round};

/// All that one member can learn of another in a round.
#[derive(Hash)]
struct View<'a> {
    url: u8,
    ids: Ids,
    known: BootId,
    dials: bool,
    is_awaited: bool,
    /// The `Show` of a member that does not take part in Raft.
    shown: Option<&'a Keyed<Effect>>,
    running: Option<(&'a Log, &'a [Member], u64)>,
    has_leader: bool,
    has_floor: bool,
}

impl View<'_> {
    fn reply(&self, from: &Contact, (cluster, asker): Ids) -> Reply {
        let report = match (self.running, self.shown.map(|it| &**it)) {
            (Some((log, members, term)), _) => {
                let condition = match (self.has_floor, self.has_leader) {
                    (true, _) => Condition::OldCopy,
                    (false, true) => Condition::Serving,
                    (false, false) => Condition::Leaderless,
                };
                Report { condition, term, history: log.history.clone(), members: records(members) }
            }
            (None, Some(Effect::Show(_, report))) => report.clone(),
            _ => unreachable!("a member that shows nothing has no view"),
        };
        let is_addressed = from.id.is_some_and(|id| (cluster, id) == self.ids);
        let is_removed = self.running.is_some_and(|it| it.0.removed.contains(&asker));
        let is_empty = report.history.last.index == 0;
        let status =
            PeerStatus { is_removed, is_empty, life: self.known, takes_introductions: true };
        let status =
            if is_removed { PeerStatus { is_removed, ..PeerStatus::default() } } else { status };
        Reply {
            from: from.clone(),
            roster: self
                .running
                .map(|it| Roster { cluster_id: self.ids.0, members: records(it.1) }),
            has_leader: self.has_leader,
            shares_token: self.running.is_some(),
            status: is_addressed.then_some(status),
            report: (is_addressed && !is_removed).then_some(report),
            is_awaited: is_addressed && self.is_awaited,
        }
    }

    fn caller(&self) -> Caller {
        let history = self.running.map(|it| it.0.history.clone());
        Caller { identity: identity(self.ids), url: url(self.url), history }
    }
}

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

    pub(super) fn is_sole_voter(&self) -> bool {
        self.raft().is_some_and(|raft| voters(self.config()).eq([raft.ids.1]))
    }

    fn position(&self) -> (u64, u64) {
        (self.log().last().term, self.log().index())
    }

    fn view(&self, asker: Ids, asker_url: u8) -> Option<View<'_>> {
        let (shown, raft) = (self.process.as_ref()?.shown.as_ref(), self.raft());
        let own = match (raft, shown.map(|it| &**it)) {
            (Some(raft), _) => raft.ids,
            (None, Some(Effect::Show(identity, _))) => ids(*identity),
            _ => return None,
        };
        let lives =
            raft.map(|it| [it.heard.get(&asker.1).map(|it| it.0), self.log().life(asker.1)]);
        let latest = lives.into_iter().flatten().flatten().map(|it| it.0).max_by_key(|it| it.boot);
        let met = self.disk.met.iter().find(|it| it.0 == asker.1).map(|it| it.1);
        Some(View {
            url: self.options.url,
            ids: own,
            known: latest.or(met).unwrap_or_default(),
            dials: self.roster().iter().any(|it| it.url == asker_url && it.id != own.1),
            is_awaited: raft.is_some_and(|it| it.awaited.contains(&asker.1)),
            shown,
            running: raft.map(|_| (self.log(), self.roster(), self.wal().term)),
            has_leader: raft.is_some_and(|it| it.has_leader),
            has_floor: raft.is_some_and(|it| it.floor.is_some()),
        })
    }

    /// Imitates `PeerRegistry::greet` and `classify`: returns what `caller` concludes if this member rejects it.
    fn rejects(&self, caller: &Machine) -> Option<Failure> {
        let (raft, Raft { ids: (_, id), life, .. }) = (self.raft()?, caller.raft()?);
        let (own, theirs) = (&self.log().history, &caller.log().history);
        let is_forked = theirs.is_forked_from(own);
        if self.log().removed.contains(id) {
            let is_forced_out = own.lineage.was_forced_from(&theirs.lineage);
            let ignores = !is_forced_out && (is_forked || theirs.is_fresh_restore());
            return Some(if ignores { Failure::Forked } else { Failure::Removed });
        }
        let counts = |known: &Life| known.0.disks_lost() >= life.0.disks_lost();
        let is_older = |known: Life| {
            counts(&known)
                && known != *life
                && (known.0.incarnation != life.0.incarnation || known.0.boot >= life.0.boot)
        };
        let has_forgotten = raft.heard.get(id).is_some_and(|(known, promised)| {
            is_older(*known)
                || counts(known) && (caller.wal().term, caller.log().index()) < *promised
        });
        let is_stale = has_forgotten || self.log().life(*id).is_some_and(is_older);
        match () {
            () if is_forked || is_stale && theirs.is_fresh_restore() => Some(Failure::Forked),
            () => (is_stale && !theirs.is_ahead_of(own)).then_some(Failure::OldCopy(raft.ids.1)),
        }
    }
}

impl World {
    pub(super) fn reachable(&self, m: usize) -> impl Iterator<Item = (usize, &Machine)> {
        let others = self.machines.iter().enumerate();
        others.filter(move |(n, it)| *n != m && !it.is_cut_off && !self.machines[m].is_cut_off)
    }

    /// Returns the reachable members that take part in Raft under this cluster id.
    pub(super) fn peers(&self, m: usize, cluster: u64) -> impl Iterator<Item = (usize, &Machine)> {
        self.reachable(m).filter(move |(_, it)| it.raft().is_some_and(|it| it.ids.0 == cluster))
    }

    /// Returns the running members that `m` dials, at the right URL.
    fn dialled(&self, m: usize) -> Vec<usize> {
        let Some(raft) = self.machines[m].raft() else { return Vec::new() };
        let is_listed = |peer: &Machine| {
            let place = (peer.raft().map(|it| it.ids.1), peer.options.url);
            self.machines[m]
                .roster()
                .iter()
                .any(|it| (Some(it.id), it.url) == place && it.id != raft.ids.1)
        };
        self.peers(m, raft.ids.0).filter(|it| is_listed(it.1)).map(|it| it.0).collect()
    }

    /// Returns `m` and the members that exchange Raft messages with it.
    pub(super) fn group(&self, m: usize) -> Vec<usize> {
        let (own, mut group) = (&self.machines[m], self.dialled(m));
        group.retain(|&n| {
            own.rejects(&self.machines[n]).or(self.machines[n].rejects(own)).is_none()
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
        group.retain(|&n| is_voter(&self.machines[n]));
        // Voters know each other's commit positions, and elect no log that ends before one of them.
        let is_newest = group.iter().all(|&n| self.machines[n].position() <= own.position());
        group.retain(|&n| {
            let is_above = |raft: &Raft| raft.floor.is_none_or(|it| it <= own.position());
            self.machines[n].raft().is_some_and(|it| !it.has_leader && is_above(it))
                && !self.machines[n].log().history.overrules(&own.log().history)
        });
        let may_lead = voters(own.config()).any(|it| it == id) && group.contains(&m);
        (may_lead && is_newest && self.is_quorum(m, &group)).then_some(group)
    }
}

impl Run {
    /// Answers a `Survey` or a `Listen`. Returns `None` if no member dials a listener.
    pub(super) fn survey(
        &mut self,
        m: usize,
        effect: &Keyed<Effect>,
        took: Duration,
        number: usize,
    ) -> Option<Keyed<Step>> {
        let (asker, contacts) = match &**effect {
            Effect::Survey { identity, contacts, rejoin, .. } => {
                if let Some(boot) = rejoin {
                    self.readmit(m, ids(*identity), *boot, contacts);
                }
                (ids(*identity), &contacts[..])
            }
            _ => (self.world.machines[m].raft()?.ids, &[][..]),
        };
        let own = &self.world.machines[m];
        let views = self.world.reachable(m).filter_map(|(_, it)| it.view(asker, own.options.url));
        let is_asked = |view: &View| contacts.iter().any(|it| url_number(&it.url) == view.url);
        let is_visible = |view: &View| {
            view.ids.0 == asker.0 || !self.hides_other_clusters || own.disk.held.is_none()
        };
        let views: Vec<_> =
            views.filter(|it| (it.dials || is_asked(it)) && is_visible(it)).collect();
        if views.is_empty() && **effect == Effect::Listen {
            return None;
        }
        let log = own.raft().map(|_| own.log());
        let step = self.step(m, (effect, &views, log, took, number), || {
            let at = |contact: &Contact| views.iter().find(|it| it.url == url_number(&contact.url));
            let replies = contacts.iter().filter_map(|it| Some(at(it)?.reply(it, asker))).collect();
            let callers = views.iter().filter(|it| it.dials).map(View::caller).collect();
            Event::Surveyed(Round { number, took, replies, callers, data: log.map(|it| it.data()) })
        });
        let sees_leader =
            log.is_none() && views.iter().any(|it| it.has_leader && it.ids.0 == asker.0);
        let forces = own.options.forces;
        self.process(m).has_seen_leader |= sees_leader && forces;
        Some(step)
    }

    /// Returns the state of the member `from`, if it runs at `url`.
    pub(super) fn state_at(&self, m: usize, url: u8, from: Ids) -> Option<Log> {
        let is_there =
            |it: &&Machine| it.options.url == url && it.raft().is_some_and(|it| it.ids == from);
        self.world.reachable(m).map(|it| it.1).find(is_there).map(|it| it.log().clone())
    }

    /// Commits a `Rejoin`, if a member that was asked has a leader.
    fn readmit(&mut self, m: usize, (cluster, id): Ids, boot: BootId, contacts: &[Contact]) {
        let is_asked = |n: &usize| {
            let peer = &self.world.machines[*n];
            contacts.iter().any(|it| {
                url_number(&it.url) == peer.options.url && it.id == peer.raft().map(|it| it.ids.1)
            })
        };
        let admits = |(n, peer): &(usize, &Machine)| {
            peer.raft().is_some_and(|it| it.leads)
                && peer.config().iter().any(|it| it.id == id)
                && peer.log().life(id).is_none_or(|it| it.0.disks_lost() < boot.disks_lost())
                && self.world.group(*n).iter().any(is_asked)
        };
        let Some((leader, peer)) = self.world.peers(m, cluster).find(admits) else { return };
        let log = peer.log().with_life(id, (boot, self.world.ghost.copies_used));
        self.world.machines[m].incarnation =
            self.world.machines[m].incarnation.max(boot.incarnation + 1);
        say!(self, leader, "readmits m{}", m + 1);
        self.commit(leader, &log);
    }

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
    }

    /// Replicates and applies the leader's new log on all the members that it reaches.
    pub(super) fn commit(&mut self, leader: usize, log: &Log) {
        let (term, start) = (
            self.world.machines[leader].wal().term,
            self.world.machines[leader].wal().start.index(),
        );
        for n in self.world.group(leader) {
            let peer = &mut self.world.machines[n];
            let (old, known) = (peer.log().clone(), peer.roster().to_vec());
            let raft = peer.raft_mut();
            let (ids, life) = (raft.ids, raft.life);
            raft.has_leader = true;
            raft.awaited.extend(
                log.members.iter().map(|it| it.id).filter(|id| known.iter().all(|it| it.id != *id)),
            );
            raft.heard.retain(|id, it| {
                !log.removed.contains(id)
                    && log.life(*id).is_none_or(|new| new.0.disks_lost() <= it.0.0.disks_lost())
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
            if n != leader {
                self.world.machines[leader]
                    .raft_mut()
                    .heard
                    .insert(ids.1, (life, (term, log.index())));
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
            for raft in group.iter().filter_map(|&n| self.world.machines[n].raft()) {
                if log.life(raft.ids.1) != Some(raft.life) {
                    log = log.with_life(raft.ids.1, raft.life);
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

    /// Dials the peers of `m`, and returns why it must stop, as `Integrity::on_refused` does.
    fn shake_hands(&mut self, m: usize) -> Option<Failure> {
        let Raft { ids: (_, id), life, has_leader, .. } = *self.world.machines[m].raft()?;
        let (mut forked, mut failure) = (0, None);
        for n in self.world.dialled(m) {
            let (own, peer) = (&self.world.machines[m], &self.world.machines[n]);
            let by = peer.raft()?.ids.1;
            match peer.rejects(own) {
                Some(Failure::Forked) if own.is_sole_voter() => {
                    failure = Some(Failure::OldCopy(by));
                }
                Some(Failure::Forked) => {
                    forked += voters(own.config()).filter(|it| *it == by).count();
                }
                Some(Failure::OldCopy(_)) if own.log().history.is_ahead_of(&peer.log().history) => {
                }
                Some(other) => failure = Some(other),
                None => {
                    let peer = &mut self.world.machines[n];
                    peer.raft_mut().awaited.retain(|it| *it != id);
                    peer.raft_mut().heard.entry(id).or_default().0 = life;
                    if let Err(at) = peer.disk.met.binary_search_by_key(&id, |it| it.0) {
                        peer.disk.met.insert(at, (id, life.0));
                    }
                }
            }
        }
        let own = &self.world.machines[m];
        let count = voters(own.config()).count();
        let is_outvoted = !has_leader && forked > 0 && count - forked <= count / 2;
        let is_removed = own.log().removed.contains(&id);
        is_removed
            .then_some(Failure::Removed)
            .or(failure)
            .or(is_outvoted.then_some(Failure::Forked))
    }
}
