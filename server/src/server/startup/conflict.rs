//! The only voter needs no other vote, so only the members that dial it can show that its directory is out of date.
//!
//! A directory that has never held a write then joins them. Any other keeps its ids and its files, and waits for an
//! operator to choose a history.

use std::collections::BTreeSet;

use mettle_core::command::Lineage;
use mettle_core::identity::Identity;
use mettle_core::node::wait_reasons::Wait;
use mettle_core::peer::{Caller, History, Roster};

use super::peers::lists;
use super::{Contact, Effect, Exit, POLL_DELAY, Phase, RETRY_DELAY, Reply, Startup};
use crate::{planted, probe};

/// For how many election timeouts a directory without writes waits for another cluster that once listed it.
const INVITATION_TIMEOUTS: u32 = 5;

impl Startup {
    /// Returns whether nothing is lost if the directory is erased.
    pub(super) fn may_join(&self) -> bool {
        let lineage = &self.contents.data.history.lineage;
        let is_deliberate = lineage.is_restored() || lineage.tenures.iter().any(|it| it.is_forced);
        // Whatever was set aside may hold writes.
        let has_writes = self.contents.data.has_writes || self.files.free_slot != Some(1);
        let has_writes = if planted!("written_directory_joins") { false } else { has_writes };
        self.contents.is_sound && !has_writes && !is_deliberate
    }

    /// Returns the callers that this member's history does not explain.
    fn strangers(&self) -> impl Iterator<Item = &Caller> {
        let data = &self.contents.data;
        self.peers.callers.iter().filter(|Caller { identity, url, history }| {
            match identity.member_id {
                // Flags that list only this member yield another cluster id. After a membership change, that is deliberate.
                id if *identity != self.peer(id) => {
                    if planted!("other_cluster_contradicts") {
                        return true;
                    }
                    self.may_join() && data.members.is_empty()
                }
                // The flags yield the id of the initial member at these URLs, which may have moved. But a member also dials
                // itself if a peer's listed URL leads to it.
                id if id == self.id() => {
                    let listed =
                        self.members.iter().filter(|it| it.id == id).flat_map(|it| &it.peer_urls);
                    listed.chain(&self.flags.urls).all(|own| own != url)
                }
                id if data.removed.contains(&id) => {
                    history.as_ref().is_some_and(|it| it.ignores_removal_by(&data.history.lineage))
                }
                id => !self.is_listed(id),
            }
        })
    }

    /// Logs each new caller with another cluster id, once this directory's own can no longer change.
    pub(super) fn report_other_clusters(&self, callers: &[Caller]) {
        let is_new =
            |caller: &&Caller| self.peers.callers.iter().all(|it| it.identity != caller.identity);
        for Caller { identity, url, .. } in callers.iter().filter(is_new) {
            if *identity != self.peer(identity.member_id) && self.contents.data.has_writes {
                tracing::warn!(%identity, url, "ignoring a member of another cluster that dials this peer URL");
            }
        }
    }

    pub(super) fn lone_contacts(&self) -> BTreeSet<Contact> {
        self.contacts_of(self.members.iter(), self.strangers())
    }

    /// Returns a stranger whose cluster lists this member, with its reply and its list.
    fn rival(&self) -> Option<(&Caller, &Reply, Roster)> {
        self.strangers().find_map(|caller| {
            let mut replies =
                self.peers.replies.iter().filter(|reply| reply.from.url == caller.url);
            let (reply, roster) = replies.find_map(|reply| Some((reply, self.list_in(reply)?)))?;
            let Identity { cluster_id, member_id } = caller.identity;
            let is_real = roster.cluster_id == cluster_id
                && lists(&roster, member_id)
                && roster.members.len() > 1;
            let is_rival = if cluster_id == self.record.identity.cluster_id {
                self.overrules(caller, &roster, reply.has_leader)
            } else {
                reply.shares_token
            };
            (is_real && is_rival && self.place_in(&roster).is_some())
                .then_some((caller, reply, roster))
        })
    }

    /// Returns a peer's member list. One that this member has rejected may already have stopped for lack of a quorum,
    /// and then only its report has the list.
    fn list_in(&self, reply: &Reply) -> Option<Roster> {
        reply.roster.clone().or_else(|| {
            let report = reply.report.as_ref()?;
            let cluster_id = self.record.identity.cluster_id;
            let is_forked = report.history.is_forked_from(&self.contents.data.history);
            is_forked.then(|| Roster { cluster_id, members: report.members.clone() })
        })
    }

    /// Returns whether a stranger of this cluster must stop this member. A restore or a force is the operator's choice,
    /// which the members that it replaced overrule only if they serve.
    fn overrules(&self, caller: &Caller, roster: &Roster, has_leader: bool) -> bool {
        let (data, unknown) = (&self.contents.data, Lineage::default());
        let (own, theirs) =
            (&data.history.lineage, caller.history.as_ref().map_or(&unknown, |it| &it.lineage));
        let lists_removed = data.removed.iter().any(|id| lists(roster, *id));
        // Those members stop as soon as they reach this one.
        if lists_removed && own.was_forced_from(theirs) {
            return false;
        }
        let shares_root =
            own.tenures.first().is_some_and(|root| theirs.tenures.first() == Some(root));
        let is_replaced = lists_removed
            || own.is_restored() && !shares_root
            || own.tenures.iter().any(|it| it.is_forced && theirs.lacks(it));
        has_leader || !is_replaced
    }

    /// Returns a learner that holds committed entries which this member lacks.
    fn witness(&self) -> Option<Identity> {
        let own = &self.contents.data.history;
        let is_ahead = |theirs: &History| {
            theirs.is_forked_from(own) || theirs.committed.index > own.last.index
        };
        let callers =
            self.peers.callers.iter().filter_map(|it| Some((it.identity, it.history.as_ref()?)));
        let replies =
            self.listed_responses().filter_map(|(id, it)| Some((self.peer(id), it.history()?)));
        let is_learner = |peer: &Identity| {
            self.members.iter().any(|it| it.is_learner && self.peer(it.id) == *peer)
        };
        callers
            .chain(replies)
            .find(|(peer, theirs)| is_learner(peer) && is_ahead(theirs))
            .map(|it| it.0)
    }

    /// Handles a recorded conflict at startup. Returns whether the member halts.
    pub(super) fn halts_in_conflict(&mut self) -> bool {
        let Phase::Conflict(peer) = self.record.phase else { return false };
        if self.may_join() {
            return false;
        }
        let is_own_cluster = peer == self.peer(peer.member_id);
        if is_own_cluster {
            self.halt(peer);
        } else {
            // A write arrived before the previous process stopped.
            self.record.phase = Phase::Active;
        }
        is_own_cluster
    }

    fn conflict_with(&self, peer: Identity) -> Wait {
        Wait::Conflict { peer: peer.member_id, has_state: self.contents.is_sound }
    }

    fn halt(&mut self, peer: Identity) {
        self.record.phase = Phase::Conflict(peer);
        self.save();
        self.show();
        self.emit([Effect::Halt(self.conflict_with(peer))]);
    }

    pub(super) fn start_unless_contradicted(&mut self) {
        let rival = self.rival().filter(|_| self.is_alone());
        if let Some((_, reply, roster)) = rival.as_ref().filter(|_| self.may_join())
            && let Some(identity) = self.place_in(roster)
        {
            let (members, has_leader) = (roster.members.clone(), reply.has_leader);
            self.record.phase = Phase::Erasing;
            self.save();
            return self.join(identity, members, has_leader);
        }
        // A learner that was forced has removed this member, and no longer dials it.
        let witness = self
            .witness()
            .or(self.removed_by().map(|id| self.peer(id)))
            .filter(|_| self.is_alone());
        let is_expired = self.peers.waited > INVITATION_TIMEOUTS * self.flags.election_timeout;
        match (rival.map(|it| it.0.identity).or(witness), self.record.phase) {
            (Some(peer), _) => self.halt(peer),
            (None, Phase::Conflict(peer)) if peer == self.peer(peer.member_id) || !is_expired => {
                self.wait(self.conflict_with(peer));
            }
            (None, _) => self.start(),
        }
    }

    /// Decides whether the running member goes on, after members have dialled it. Its data is not current while it
    /// replays its WAL.
    pub(super) fn watch_callers(&mut self, is_current: bool) {
        if !self.is_alone() {
            return self.emit([Effect::Listen]);
        }
        if !is_current {
            self.emit([Effect::Sleep(RETRY_DELAY)]);
            return self.ask(BTreeSet::new(), None);
        }
        if let Some(peer) = self.rival().map(|it| it.0.identity).or(self.witness()) {
            probe!("lone member finds its cluster");
            self.record.phase = Phase::Conflict(peer);
            self.save();
            return self.exit(Exit::Contradicted(peer.member_id));
        }
        // A stranger may be slow to answer, or get a leader later.
        let strangers = self.contacts_of(std::iter::empty(), self.strangers());
        if strangers.is_empty() {
            self.emit([Effect::Listen]);
        } else if !self.asks_new(strangers.clone()) {
            self.emit([Effect::Sleep(POLL_DELAY)]);
            self.ask(strangers, None);
        }
    }
}
