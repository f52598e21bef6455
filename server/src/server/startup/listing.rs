//! Finds the ids under which a cluster lists a member whose directory holds no write.

use std::collections::BTreeSet;
use std::time::Duration;

use mettle_core::command::MemberRecord;
use mettle_core::consensus::types::NodeId;
use mettle_core::identity::Identity;
use mettle_core::node::wait_reasons::Wait;
use mettle_core::peer::Roster;

use super::peers::lists;
use super::{Exit, Phase, Record, Reply, Startup};
use crate::{planted, probe};

/// For how long peers with a leader may omit this member. Even they may not have applied its addition yet.
const UNLISTED_MAX: Duration = Duration::from_secs(8);

/// This member's ids and the members in a peer's list, and whether that peer has a leader.
type Listing = (Identity, Vec<MemberRecord>, bool);

fn lists_url(roster: &Roster, url: &str) -> bool {
    let mut listed = roster.members.iter().flat_map(|member| &member.peer_urls);
    listed.any(|listed| listed.trim_end_matches('/') == url.trim_end_matches('/'))
}

impl Startup {
    /// Returns the best list that has this member.
    pub(super) fn best_listing(&self) -> Option<Listing> {
        let is_own = |roster: &Roster| roster.cluster_id == self.record.identity.cluster_id;
        // Two clusters may list the same URL. Switch again only to one with a leader, to avoid flapping.
        let is_eligible = |(reply, roster): &(&Reply, &Roster)| match () {
            () if is_own(roster) => reply.is_informed(),
            () if !self.is_named(reply, roster) => false,
            () if !self.record.has_ids() => Some(reply.has_leader) >= self.peers.source,
            () => {
                let is_related = reply.shares_token || self.flags.joins;
                is_related && roster.members.len() > 1 && Some(reply.has_leader) > self.peers.source
            }
        };
        let eligible = self.peers.rosters().filter(is_eligible);
        let placed =
            eligible.filter_map(|(reply, roster)| Some((reply, roster, self.place_in(roster)?)));
        let placed = placed.filter(|(reply, _, identity)| {
            reply.has_leader || !self.removed_ids.contains(&identity.member_id)
        });
        let (reply, roster, identity) = placed.max_by_key(|(reply, roster, _)| {
            (reply.has_leader, is_own(roster), reply.committed())
        })?;
        Some((identity, roster.members.clone(), reply.has_leader))
    }

    /// Returns the cluster that lists a wiped member's peer URLs under other ids, unless its own is as likely to serve.
    /// The directory has nothing to lose, and a restore or a force may have replaced its cluster.
    pub(super) fn replacement(&self) -> Option<Listing> {
        if self.record.phase != Phase::Wiped {
            return None;
        }
        let own = self.own_rosters().filter(|(_, roster)| lists(roster, self.id()));
        // A leftover member does not hold this one back, once the flags name others.
        let named = &self.flags.other_urls;
        let own = own.filter(|(reply, _)| {
            reply.has_leader || named.is_empty() || named.contains(&reply.from.url)
        });
        let own_has_leader = own.map(|(reply, _)| reply.has_leader).max();
        let is_eligible = |(reply, roster): &(&Reply, &Roster)| {
            let replaces = roster.cluster_id == self.record.identity.cluster_id
                || !named.is_empty()
                    && self.is_named(reply, roster)
                    && (reply.shares_token || self.flags.joins);
            replaces && Some(reply.has_leader) > own_has_leader
        };
        let listing = |(reply, roster): (&Reply, &Roster)| {
            Some((self.place_in(roster)?, roster.members.clone(), reply.has_leader))
        };
        let listings = self.peers.rosters().filter(is_eligible).filter_map(listing);
        let listings = listings.filter(|(identity, ..)| *identity != self.record.identity);
        listings.max_by_key(|(.., has_leader)| *has_leader)
    }

    /// Returns whether a server that holds no write, and whose flags name no peer, runs at the peer URL of another
    /// server. It would serve that cluster's keys under its own security flags.
    pub(super) fn has_taken_an_address(&self) -> bool {
        let would_join = |(reply, roster): (&Reply, &Roster)| {
            reply.lists_other_server
                && roster.members.len() > 1
                && (reply.shares_token || self.flags.joins)
        };
        let is_unwritten = match self.record.phase {
            Phase::Blank | Phase::Wiped | Phase::Erasing => true,
            _ => self.is_alone() && self.may_join(),
        };
        self.flags.other_urls.is_empty() && is_unwritten && self.peers.rosters().any(would_join)
    }

    /// Returns whether the flags can mean this cluster. One that merely lists this member's URLs may have a dead member
    /// at a reused address.
    fn is_named(&self, reply: &Reply, roster: &Roster) -> bool {
        if planted!("new_member_joins_any_cluster") {
            return true;
        }
        let named = &self.flags.other_urls;
        let ids = [self.flags.declared, Some(self.record.identity)];
        ids.into_iter().flatten().any(|identity| identity.cluster_id == roster.cluster_id)
            || named.contains(&reply.from.url)
            || named.iter().all(|url| lists_url(roster, url))
    }

    /// Returns whether the flags may be an out-of-date list of a cluster that has this member. They are not once a peer
    /// responds which that cluster lacks.
    pub(super) fn may_have_stale_flags(&self) -> bool {
        self.peers.rosters().any(|(_, roster)| {
            let is_stranger = |reply: &Reply| !lists_url(roster, &reply.from.url);
            roster.cluster_id != self.record.identity.cluster_id
                && self.place_in(roster).is_some()
                && self.flags.other_urls.iter().any(|url| lists_url(roster, url))
                && !self.listed_responses().any(|(_, reply)| is_stranger(reply))
                && !self.silent().is_empty()
        })
    }

    fn named_rosters(&self) -> impl Iterator<Item = (&Reply, &Roster)> {
        self.peers.rosters().filter(|(reply, roster)| self.is_named(reply, roster))
    }

    /// Returns the reason of a member that no peer lists. It shows the URLs, which may only be spelled differently.
    pub(super) fn unlisted(&self) -> Wait {
        let members = self.named_rosters().flat_map(|(_, roster)| &roster.members);
        let listed: BTreeSet<_> = members.flat_map(|member| &member.peer_urls).cloned().collect();
        Wait::Cluster { listed: listed.into_iter().collect() }
    }

    /// Takes the ids under which a cluster lists this member. The directory must never have held a write.
    pub(super) fn join(
        &mut self,
        identity: Identity,
        members: Vec<MemberRecord>,
        has_leader: bool,
    ) {
        probe!("member joins a running cluster");
        tracing::info!(%identity, "joining the cluster that lists this member's peer URL");
        // The WAL and the store can be opened only with ids, so they are still unread.
        let is_unread = !self.record.has_ids() && (self.files.has_log || self.files.has_state);
        if !is_unread {
            self.erase();
        }
        let declared = (self.flags.declared == Some(identity)).then(|| self.flags.founders.clone());
        self.record =
            Record { identity, founders: declared.unwrap_or_default(), ..self.record.clone() };
        self.set_members(members);
        self.rejoin = None;
        self.peers.reset();
        self.peers.source = Some(has_leader);
        if is_unread {
            return self.open();
        }
        // Otherwise the flags could found a cluster at the next start.
        if !self.flags.joins {
            self.save();
            self.save_members();
        }
        self.survey();
    }

    /// A lagging peer may have supplied the id of a removed predecessor at the same URL. Or a restore has given that id
    /// out again, and `by` is left over from before.
    pub(super) fn look_up_again(&mut self, by: NodeId) {
        tracing::warn!(
            "member {by:x} reports that this member's id was removed: looking it up again. If this repeats and that \
             member is left over from before a restore, stop it"
        );
        // The cluster may need this member for a leader, so any list with another id will do.
        self.removed_ids.insert(self.id());
        self.erase();
        self.peers.reset();
        if planted!("replaced_member_waits_for_leader") {
            self.peers.source = Some(true);
        }
        self.retry();
    }

    pub(super) fn wait_to_be_listed(&mut self, reason: Wait) {
        if self.named_rosters().any(|(reply, _)| reply.has_leader) {
            self.peers.unlisted += self.peers.took.min(Duration::from_secs(1));
        }
        if self.peers.unlisted < UNLISTED_MAX {
            return self.wait(reason);
        }
        let exit = match self.flags.declared {
            // The flags are wrong, and `member add` would not help.
            Some(expected) if reason == Wait::IdMismatch && !self.flags.joins => {
                Exit::WrongMachine { expected, found: self.record.identity }
            }
            _ => Exit::NotAMember,
        };
        self.exit(exit);
    }
}
