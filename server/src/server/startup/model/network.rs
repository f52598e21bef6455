//! What a starting member hears from its peers.

use std::time::Duration;

use mettle_core::command::{Attributes, Rejoin};
use mettle_core::identity::BootId;
use mettle_core::mvcc::Cluster;
use mettle_core::node::membership::may_rejoin;
use mettle_core::peer::{Caller, Condition, PeerStatus, Report, Roster, Stake};

use super::log::{
    Ids, Keyed, Log, Member, Writes, identity, ids, membership, records, url, url_number,
};
use super::process::{Process, Sight, Step};
use super::properties::Promise;
use super::rules::Rule;
use super::{Machine, Run, World, say};
use crate::server::startup::{Contact, Effect, Event, Reply, Round};

/// All that one member can learn of another in a round.
#[derive(Hash)]
struct View<'a> {
    url: u8,
    ids: Ids,
    known: BootId,
    dials: bool,
    /// The `Show` of a member that does not take part in Raft.
    shown: Option<&'a Keyed<Effect>>,
    running: Option<(&'a Log, &'a [Member], u64)>,
    has_leader: bool,
    has_floor: bool,
    /// Its writes that another member could lose.
    writes: Writes,
}

impl View<'_> {
    fn reply(&self, from: &Contact, (cluster, asker): Ids) -> Reply {
        let (report, stake) = match (self.running, self.shown.map(|it| &**it)) {
            (Some((log, members, term)), _) => {
                let condition = match (self.has_floor, self.has_leader) {
                    (true, _) => Condition::OldCopy,
                    (false, true) => Condition::Serving,
                    (false, false) => Condition::Leaderless,
                };
                let report = Report {
                    condition,
                    term,
                    history: log.history.clone(),
                    members: records(members),
                };
                (report, Stake { latest_write: log.latest_write, is_forcing: false })
            }
            (None, Some(Effect::Show(_, report, stake))) => (report.clone(), *stake),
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
            stake: (is_addressed && !is_removed).then_some(stake),
            lists_other_server: false,
        }
    }

    fn caller(&self) -> Caller {
        let history = self.running.map(|it| it.0.history.clone());
        Caller { identity: identity(self.ids), url: url(self.url), history }
    }
}

impl Machine {
    /// Returns the writes in the part of its directory that the member reports on.
    fn shown_writes(&self) -> Writes {
        match self.process.as_ref().and_then(|process| process.shown.as_deref()) {
            Some(Effect::Show(_, report, _)) => {
                let logged = self.disk.wal.iter().map(|wal| &wal.log);
                let mut logs = logged.chain(self.disk.store.iter().map(|store| &store.log));
                let writes =
                    logs.find(|log| log.history == report.history).map_or(0, |log| log.writes);
                writes & self.disk.copies()
            }
            _ => self.log().writes & self.disk.copies(),
        }
    }

    fn view(&self, asker: Ids, asker_url: u8) -> Option<View<'_>> {
        let (shown, raft) = (self.process.as_ref()?.shown.as_ref(), self.raft());
        let own = match (raft, shown.map(|it| &**it)) {
            (Some(raft), _) => raft.ids,
            (None, Some(Effect::Show(identity, ..))) => ids(*identity),
            _ => return None,
        };
        let latest = raft.and_then(|_| self.record_of(asker.1).life());
        let met = self.disk.met.iter().find(|it| it.0 == asker.1).map(|it| it.1);
        Some(View {
            url: self.options.url,
            ids: own,
            known: latest.or(met).unwrap_or_default(),
            dials: self.roster().iter().any(|it| it.url == asker_url && it.id != own.1),
            shown,
            running: raft.map(|_| (self.log(), self.roster(), self.wal().term)),
            has_leader: raft.is_some_and(|it| it.has_leader),
            has_floor: raft.is_some_and(|it| it.floor.is_some()),
            writes: self.shown_writes(),
        })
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
}

/// Returns whether the server's state machine would change if it applied `rejoin` after this log.
fn takes_effect(log: &Log, rejoin: Rejoin) -> bool {
    let mut cluster = Cluster::default();
    cluster.members.removed.extend(&log.removed);
    for &(member, (life, _)) in &log.lives {
        cluster.published.insert(member, Attributes { member, life, ..Attributes::default() });
    }
    let before = cluster.clone();
    cluster.rejoin(rejoin);
    cluster != before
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
        let (asker, contacts, window) = match &**effect {
            Effect::Survey { identity, contacts, rejoin, window } => {
                if let Some(boot) = rejoin {
                    self.readmit(m, ids(*identity), *boot, contacts);
                }
                (ids(*identity), &contacts[..], *window)
            }
            _ => (self.world.machines[m].raft()?.ids, &[][..], None),
        };
        let took = took.max(window.unwrap_or_default());
        let own = &self.world.machines[m];
        // Peers dial only now and then, so a caller is certain only after a wait.
        let is_dialled = self.callers_are_early
            || !took.is_zero()
            || own.raft().is_some()
            || own.process.as_ref().is_some_and(Process::has_waited);
        let is_asked = |view: &View| contacts.iter().any(|it| url_number(&it.url) == view.url);
        let is_visible = |view: &View| {
            view.ids.0 == asker.0 || !self.hides_other_clusters || own.disk.held.is_none()
        };
        let mut sight = Sight::default();
        let mut views = Vec::new();
        for (_, peer) in self.world.reachable(m) {
            let Some(mut view) = peer.view(asker, own.options.url) else { continue };
            if view.ids.0 == asker.0 && (view.dials || own.knows(peer)) {
                sight.has_leader |= view.has_leader;
                sight.writes |= view.writes;
            }
            view.dials &= is_dialled;
            views.extend(((view.dials || is_asked(&view)) && is_visible(&view)).then_some(view));
        }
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
        if own.options.forces && log.is_none() {
            sight.is_complete = self.world.machines.iter().all(|machine| !machine.is_cut_off);
            self.process(m).sight = sight;
        }
        Some(step)
    }

    /// Returns the state of the member `from`, if it runs at `url`.
    pub(super) fn state_at(&self, m: usize, url: u8, from: Ids) -> Option<Log> {
        let is_there = |it: &&Machine| {
            it.options.url == url
                && !it.options.is_arbiter
                && it.raft().is_some_and(|it| it.ids == from)
        };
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
        let rejoin = Rejoin { member: id, life: boot };
        let is_unguarded = self.broken == Some(Rule::OnlyMembersRejoin);
        let admits = |(n, peer): &(usize, &Machine)| {
            peer.raft().is_some_and(|it| it.leads)
                && self.world.group(*n).iter().any(is_asked)
                && (is_unguarded || may_rejoin(&membership(peer.config()), rejoin))
                && takes_effect(peer.log(), rejoin)
        };
        let Some((leader, peer)) = self.world.peers(m, cluster).find(admits) else { return };
        let is_member = peer.config().iter().any(|member| member.id == id);
        let log = peer.log().with_life(id, (boot, self.world.ghost.copies_used), false);
        self.world.machines[m].incarnation =
            self.world.machines[m].incarnation.max(boot.incarnation + 1);
        say!(self, leader, "readmits m{}", m + 1);
        self.require(Promise::OnlyMembersRejoin, is_member);
        self.commit(leader, &log);
    }
}
