//! `--force-new-cluster` is consent to lose only the writes that no reachable peer holds.
//!
//! A supervisor restarts a refused member with the same flags, until some day no peer is reachable. So a member that its
//! peers have refused *spends* the flag: it is then ignored until a start without it.

use mettle_core::command::{LeaderTerm, MemberRecord};
use mettle_core::consensus::types::NodeId;
use mettle_core::identity::Identity;
use mettle_core::peer::History;
use mettle_core::remedy::ForceRefusal;

use super::peers::owner_of;
use super::{Boot, Exit, Phase, Reply, Startup};
use crate::{planted, probe};

/// Returns whether `own` lacks a write of the log `theirs`, which has none after `latest_write`.
fn lacks_write(own: &History, theirs: &History, latest_write: u64) -> bool {
    let latest_write = latest_write.min(theirs.last.index);
    let is_in_later_term =
        |tenure: &LeaderTerm| tenure.term > own.last.term && tenure.index < latest_write;
    if own.is_forked_from(theirs) {
        return latest_write > 0;
    }
    // As in an election, a log that is at least as new has every committed entry.
    theirs.last > own.last
        && (latest_write > own.last.index || theirs.lineage.tenures.iter().any(is_in_later_term))
}

impl Startup {
    /// Returns whether the flag is set, and has been neither applied nor spent.
    pub(super) fn is_forcing(&self) -> bool {
        self.flags.forces && !self.record.is_forced
    }

    /// Asks before and after the wait for callers, so that members which start together all see each other's flag.
    pub(super) fn begin_force(&mut self) {
        self.await_callers(self.contacts());
        self.peers.asked.clear();
    }

    /// Remembers a reason against the force, because the peer that shows it may exit before the next round.
    pub(super) fn note_objection(&mut self) {
        if planted!("force_ignores_leader") {
            return;
        }
        if self.is_forcing() && self.peers.objection.is_none() {
            self.peers.objection =
                self.peers.replies.iter().find_map(|reply| self.objection(reply));
        }
    }

    fn objection(&self, reply: &Reply) -> Option<ForceRefusal> {
        if reply.status().is_removed {
            return Some(ForceRefusal::Removed);
        }
        let own = &self.contents.data.history;
        let report = reply.report.as_ref()?;
        let theirs = &report.history;
        let is_left_out = theirs.lineage.was_forced_from(&own.lineage)
            && report.members.iter().all(|member| member.id != self.id());
        let is_forced = is_left_out || reply.stake.is_some_and(|stake| stake.is_forcing);
        let is_forced = if planted!("force_ignores_other_force") { false } else { is_forced };
        if is_forced {
            return Some(ForceRefusal::PeerIsForced);
        }
        let latest_write = reply.stake.map_or(theirs.last.index, |stake| stake.latest_write);
        if planted!("force_ignores_newer_peer") {
            return None;
        }
        lacks_write(own, theirs, latest_write).then_some(ForceRefusal::PeerHasMore)
    }

    fn others_serve(&self) -> bool {
        let is_running = |id: &NodeId| self.peers.responses.get(id).is_some_and(Reply::is_running);
        let has_leader = self.is_served() || self.own_rosters().any(|(reply, _)| reply.has_leader);
        let has_leader = if planted!("force_ignores_leader") { false } else { has_leader };
        has_leader || self.other_voters().filter(is_running).count() >= self.quorum()
    }

    pub(super) fn force(&mut self) {
        let logged = &self.contents.data.members;
        let former = if logged.is_empty() { &self.record.founders } else { logged }.clone();
        let record_of = |id| former.iter().find(|member| member.id == id).cloned();
        let refusal = match (record_of(self.id()), self.peers.objection) {
            _ if !self.contents.is_sound => ForceRefusal::NoWal,
            _ if self.contents.data.removed.contains(&self.id()) => ForceRefusal::Removed,
            (None, _) => ForceRefusal::NoData,
            _ if self.others_serve() && self.is_copy() => ForceRefusal::IsCopy,
            _ if self.others_serve() => ForceRefusal::OthersServe,
            (_, Some(objection)) => objection,
            (Some(own), None) => {
                tracing::warn!("--force-new-cluster: removing all other members from the cluster");
                // A directory that was attached to another member's machine takes over that member's peer URLs.
                let owner = self.url_owner().and_then(|owner| record_of(owner.member_id));
                let MemberRecord { peer_urls, peer_addr, .. } =
                    owner.unwrap_or_else(|| own.clone());
                let own = MemberRecord { is_learner: false, peer_urls, peer_addr, ..own };
                self.members = vec![own.clone()];
                self.record.phase = Phase::Active;
                return self.boot(Boot::Force { former, own });
            }
        };
        if (self.others_serve() || self.peers.objection.is_some()) && !self.is_copy() {
            probe!("refused force is spent");
            tracing::warn!("--force-new-cluster is ignored from now on, until a start without it");
            self.record.is_forced = true;
            self.save();
        }
        self.exit(Exit::NotForced(refusal));
    }

    /// Returns whether the directory runs at peer URLs that its cluster does not use. Without the flag, it would be a
    /// second instance of its member.
    fn is_copy(&self) -> bool {
        let is_peer = |identity: Identity| identity == self.peer(identity.member_id);
        self.flags.other_urls.is_empty()
            && owner_of(&self.members, &self.flags.urls).is_none()
            && !self.peers.callers.iter().any(|caller| is_peer(caller.identity))
    }

    /// The flag must not apply later, to the data that an empty member gets from its peers.
    pub(super) fn spend_force(&mut self) {
        if self.is_forcing() {
            tracing::warn!("--force-new-cluster has no effect: the data directory is empty");
            self.record.is_forced = true;
        }
    }
}
