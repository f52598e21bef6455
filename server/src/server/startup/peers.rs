//! Whom a member asks, and what they have answered.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mettle_core::command::MemberRecord;
use mettle_core::consensus::types::NodeId;
use mettle_core::identity::Identity;
use mettle_core::peer::{Caller, Condition, History, PeerStatus, Position, Report, Roster, Stake};
use mettle_core::remedy::ForceRefusal;

use super::{Contact, Effect, Phase, Reply, Round, Startup};

/// Maximum number of remembered callers. The oldest is dropped first.
const CALLERS_MAX: usize = 16;
/// No rule waits for longer, so time is not counted beyond this.
const WAITED_MAX: Duration = Duration::from_mins(1);

#[derive(Clone, Debug, Default)]
pub(super) struct Peers {
    /// A member whose stream was accepted does not dial again, so callers are remembered.
    pub callers: Vec<Caller>,
    /// The latest round's replies.
    pub replies: Vec<Reply>,
    /// The replies with a status, by member.
    pub responses: BTreeMap<NodeId, Reply>,
    pub asked: BTreeSet<Contact>,
    /// What a peer has shown that `--force-new-cluster` would destroy.
    pub objection: Option<ForceRefusal>,
    /// For how long a first start was put off to wait for callers.
    pub delay: Duration,
    pub round: usize,
    pub took: Duration,
    pub waited: Duration,
    /// For how long peers with a leader have not listed this member.
    pub unlisted: Duration,
    /// `Some` once a blank directory has taken its ids from a peer; `true` if that peer had a leader.
    pub source: Option<bool>,
}

impl Peers {
    /// Forgets all but the callers.
    pub(super) fn reset(&mut self) {
        *self = Peers { callers: std::mem::take(&mut self.callers), ..Peers::default() };
    }

    /// Records a round. Earlier responses stay valid for a blank directory, which has promised nothing since.
    pub(super) fn note(&mut self, round: Round, is_blank: bool) {
        (self.round, self.took) = (round.number, round.took);
        self.waited = (self.waited + round.took).min(WAITED_MAX);
        for caller in round.callers {
            self.callers.retain(|it| it.url != caller.url);
            self.callers.push(caller);
        }
        self.callers.drain(..self.callers.len().saturating_sub(CALLERS_MAX));
        if !is_blank {
            self.responses.clear();
        }
        for reply in round.replies.iter().filter(|it| it.status.is_some()) {
            self.responses.extend(reply.from.id.map(|id| (id, reply.clone())));
        }
        self.replies = round.replies;
    }

    /// Returns the latest member lists, with the replies that they came in.
    pub(super) fn rosters(&self) -> impl Iterator<Item = (&Reply, &Roster)> {
        self.replies.iter().filter_map(|reply| Some((reply, reply.roster.as_ref()?)))
    }

    /// Returns one of `candidates`, another in each round.
    pub(super) fn pick(&self, candidates: &[&Reply]) -> Option<Contact> {
        Some(candidates.get(self.round % candidates.len().max(1))?.from.clone())
    }
}

impl Reply {
    pub(super) fn status(&self) -> PeerStatus {
        self.status.unwrap_or_default()
    }

    pub(super) fn history(&self) -> Option<&History> {
        self.report.as_ref().map(|report| &report.history)
    }

    pub(super) fn committed(&self) -> Option<Position> {
        self.history().map(|history| history.committed)
    }

    /// Earlier releases send no report, and respond only while they serve.
    pub(super) fn condition(&self) -> Condition {
        self.report.as_ref().map_or(Condition::Serving, |report| report.condition)
    }

    /// Returns whether the peer takes part in Raft with an intact WAL.
    pub(super) fn is_running(&self) -> bool {
        matches!(self.condition(), Condition::Serving | Condition::Leaderless)
    }

    /// Returns whether the peer's list may be news. A peer without a leader may lag behind for good.
    pub(super) fn is_informed(&self) -> bool {
        self.has_leader || self.committed().is_none_or(|it| it.index > 0)
    }
}

/// Returns whether two lists have the same URLs, in any order and ignoring trailing slashes.
pub(in crate::server) fn are_same_urls(one: &[String], other: &[String]) -> bool {
    fn set(urls: &[String]) -> BTreeSet<&str> {
        urls.iter().map(|url| url.trim_end_matches('/')).collect()
    }
    set(one) == set(other)
}

/// Returns the member that has exactly these peer URLs.
pub(in crate::server) fn owner_of(members: &[MemberRecord], urls: &[String]) -> Option<NodeId> {
    members.iter().find(|it| are_same_urls(&it.peer_urls, urls)).map(|it| it.id)
}

pub(super) fn lists(roster: &Roster, id: NodeId) -> bool {
    roster.members.iter().any(|it| it.id == id)
}

impl Startup {
    /// Returns the peers that every waiting phase asks, at all their URLs: the members, those in the latest lists, the
    /// callers, and those in the flags.
    pub(super) fn contacts(&self) -> BTreeSet<Contact> {
        let reported = self.own_rosters().flat_map(|(_, roster)| &roster.members);
        let mut contacts =
            self.contacts_of(self.members.iter().chain(reported), &self.peers.callers);
        // If this directory is in another member's machine, that member's directory may be in its own.
        let is_misplaced =
            owner_of(&self.members, &self.flags.urls).is_some_and(|owner| owner != self.id());
        let own = self.members.iter().filter(|member| is_misplaced && member.id == self.id());
        for url in self.flags.other_urls.iter().chain(own.flat_map(|member| &member.peer_urls)) {
            if contacts.iter().all(|it| it.url != *url) {
                contacts.insert(Contact { url: url.clone(), id: None });
            }
        }
        // The members may all have moved, and a starting peer responds only under its own id.
        let unlisted = self.flags.other_urls.iter().filter(|url| {
            self.is_forcing() && self.members.iter().all(|member| !member.peer_urls.contains(url))
        });
        for url in unlisted {
            let others = self.members.iter().filter(|member| member.id != self.id());
            contacts.extend(others.map(|member| Contact { url: url.clone(), id: Some(member.id) }));
        }
        contacts
    }

    pub(super) fn contacts_of<'a>(
        &self,
        members: impl Iterator<Item = &'a MemberRecord>,
        callers: impl IntoIterator<Item = &'a Caller>,
    ) -> BTreeSet<Contact> {
        let members = members.filter(|it| it.id != self.id());
        let listed = members.flat_map(|it| it.peer_urls.iter().map(|url| (url, self.peer(it.id))));
        let all = listed.chain(callers.into_iter().map(|it| (&it.url, it.identity)));
        let contact = |(url, peer): (&String, Identity)| {
            let is_peer = peer == self.peer(peer.member_id) && peer.member_id != self.id();
            Contact { url: url.clone(), id: is_peer.then_some(peer.member_id) }
        };
        all.filter(|(url, _)| !self.flags.urls.contains(url)).map(contact).collect()
    }

    /// Returns the ids of a member of this cluster.
    pub(super) fn peer(&self, member_id: NodeId) -> Identity {
        Identity { member_id, ..self.record.identity }
    }

    pub(super) fn own_rosters(&self) -> impl Iterator<Item = (&Reply, &Roster)> {
        self.peers.rosters().filter(|(_, it)| it.cluster_id == self.record.identity.cluster_id)
    }

    /// Returns the ids under which a cluster lists this member. The id in the flags may be a former owner's of the URLs.
    pub(super) fn place_in(&self, roster: &Roster) -> Option<Identity> {
        let has_id =
            roster.cluster_id == self.record.identity.cluster_id && lists(roster, self.id());
        let member_id = owner_of(&roster.members, &self.flags.urls).or(has_id.then(|| self.id()))?;
        Some(Identity { cluster_id: roster.cluster_id, member_id })
    }

    pub(super) fn survey(&mut self) {
        self.ask(self.contacts(), None);
    }

    /// Waits for as long as a running peer needs to dial this member, and asks `contacts` meanwhile.
    pub(super) fn await_callers(&mut self, contacts: BTreeSet<Contact>) {
        self.ask(contacts, Some(self.flags.dial_period));
    }

    /// Asks again at once if some of `contacts` are new. Returns whether it did.
    pub(super) fn asks_new(&mut self, contacts: BTreeSet<Contact>) -> bool {
        let has_new = !contacts.is_subset(&self.peers.asked);
        if has_new {
            self.ask(contacts, None);
        }
        has_new
    }

    pub(super) fn ask(&mut self, contacts: BTreeSet<Contact>, window: Option<Duration>) {
        self.show();
        self.peers.asked.extend(contacts.iter().cloned());
        let (identity, contacts) = (self.record.identity, contacts.into_iter().collect());
        let rejoin = self.rejoin.filter(|_| self.needs_log() && self.is_served());
        self.emit([Effect::Survey { identity, contacts, window, rejoin }]);
    }

    /// Shows the peers why this member does not take part in Raft.
    pub(super) fn show(&mut self) {
        let condition = match self.record.phase {
            _ if self.running.is_some() || !self.record.has_ids() => return,
            Phase::Blank => Condition::Empty,
            Phase::OldCopy if self.contents.is_sound => Condition::OldCopy,
            _ => Condition::Waiting,
        };
        let (term, history) = (self.contents.term, self.contents.data.history.clone());
        let report = Report { condition, term, history, members: self.members.clone() };
        // The flag has no effect on a directory without a WAL.
        let is_forcing = self.is_forcing() && self.contents.log.is_read();
        let stake = Stake { latest_write: self.contents.data.latest_write, is_forcing };
        self.emit([Effect::Show(self.record.identity, report, stake)]);
    }

    /// Returns the responses of the members in this member's list.
    pub(super) fn listed_responses(&self) -> impl Iterator<Item = (NodeId, &Reply)> {
        self.peers.responses.iter().filter(|(id, _)| self.is_listed(**id)).map(|(id, it)| (*id, it))
    }

    pub(super) fn removed_by(&self) -> Option<NodeId> {
        self.listed_responses().find(|(_, it)| it.status().is_removed).map(|(id, _)| id)
    }

    pub(super) fn is_served(&self) -> bool {
        self.listed_responses()
            .any(|(_, it)| !it.status().is_removed && it.condition() == Condition::Serving)
    }

    pub(super) fn silent(&self) -> Vec<NodeId> {
        self.other_voters().filter(|id| !self.peers.responses.contains_key(id)).collect()
    }
}
