//! The first start: finds a blank directory's ids, and rules out that its member has run before.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mettle_core::command::MemberRecord;
use mettle_core::identity::Identity;
use mettle_core::node::membership::bootstrap::{Verdict, judge};
use mettle_core::node::wait_reasons::Wait;
use mettle_core::peer::{Condition, PeerStatus, Roster};

use super::{Boot, Effect, Exit, Phase, RETRY_DELAY, Record, Reply, Startup};
use crate::{planted, probe};

/// For how long peers with a leader may omit this member. Even they may not have applied its addition yet.
const UNLISTED_MAX: Duration = Duration::from_secs(8);

impl Startup {
    pub(super) fn begin_blank(&mut self) {
        // An attempt that ended before its first boot does not fix the ids.
        if self.members.is_empty() {
            self.erase();
            return self.emit([Effect::List]);
        }
        if self.is_alone() { self.await_callers(BTreeSet::new()) } else { self.survey() }
    }

    pub(super) fn decide_blank(&mut self) {
        if let Some((identity, members, has_leader)) = self.best_listing() {
            if identity != self.record.identity || self.record.phase == Phase::Erasing {
                return self.join(identity, members, has_leader);
            }
            self.peers.source = self.peers.source.max(Some(has_leader));
            if members != self.members {
                probe!("recovering member updates its peer list");
                self.set_members(members);
            }
        }
        if self.asks_new(self.contacts()) {
            return;
        }
        if !self.record.has_ids() {
            return self.wait_to_be_listed(Wait::Cluster);
        }
        if self.record.phase == Phase::Erasing {
            return self.wait(Wait::Conflict { peer: 0 });
        }
        match self.first_start() {
            Verdict::Begin => self.boot_first(),
            Verdict::Known(peer) => {
                probe!("wiped member does not bootstrap");
                self.record.phase = Phase::Wiped;
                self.spend_force();
                self.save();
                self.save_members();
                self.exit(Exit::Wiped(peer, self.peers.responses[&peer].status().life));
            }
            Verdict::Removed(by) if !self.flags.joins => self.exit(Exit::Removed(by)),
            Verdict::Removed(_) => self.look_up_again(),
            // Do not warn at once: initial members rarely all start at the same time.
            Verdict::Wait if self.peers.waited < 2 * RETRY_DELAY => self.retry(),
            Verdict::Wait if self.flags.joins => self.wait(Wait::Joining { silent: self.silent() }),
            Verdict::Wait => self.wait(Wait::Witnesses { silent: self.silent() }),
        }
    }

    /// Returns this member's ids and peers in the best list that has it, and whether that came with a leader.
    fn best_listing(&self) -> Option<(Identity, Vec<MemberRecord>, bool)> {
        let is_own = |roster: &Roster| roster.cluster_id == self.record.identity.cluster_id;
        // Two clusters may list the same URL. Switch again only to one with a leader, to avoid flapping.
        let is_eligible = |(reply, roster): &(&Reply, &Roster)| match () {
            () if is_own(roster) => reply.is_informed(),
            () if !self.record.has_ids() => Some(reply.has_leader) >= self.peers.source,
            () => {
                let is_related = reply.shares_token || self.flags.joins;
                is_related && roster.members.len() > 1 && Some(reply.has_leader) > self.peers.source
            }
        };
        let eligible = self.peers.rosters().filter(is_eligible);
        let placed =
            eligible.filter_map(|(reply, roster)| Some((reply, roster, self.place_in(roster)?)));
        let (reply, roster, identity) = placed.max_by_key(|(reply, roster, _)| {
            (reply.has_leader, is_own(roster), reply.committed())
        })?;
        Some((identity, roster.members.clone(), reply.has_leader))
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

    /// A lagging peer may have supplied the id of a removed predecessor at the same URL.
    pub(super) fn look_up_again(&mut self) {
        self.erase();
        self.peers.reset();
        self.peers.source = Some(true);
        self.retry();
    }

    pub(super) fn wait_to_be_listed(&mut self, reason: Wait) {
        if self.peers.rosters().any(|(reply, _)| reply.has_leader) {
            self.peers.unlisted += self.peers.took.min(Duration::from_secs(1));
        }
        let knows_nobody = self.contacts().is_empty() && self.peers.waited > self.flags.dial_period;
        if self.peers.unlisted < UNLISTED_MAX && !knows_nobody {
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

    /// Applies the [`bootstrap`](mettle_core::node::membership::bootstrap) rule. Learners and members under repair
    /// count only if they know this member.
    fn first_start(&self) -> Verdict {
        let is_witness = |(id, reply): &(_, &Reply)| {
            let knows = reply.status().is_removed || reply.status().life.incarnation != 0;
            let is_usable = reply.is_running() || reply.condition() == Condition::Empty;
            knows || is_usable && self.other_voters().any(|voter| voter == *id)
        };
        // `--initial-cluster-state existing` never founds a cluster, so empty peers prove nothing.
        let status = |reply: &Reply| PeerStatus {
            is_empty: reply.status().is_empty && !self.flags.joins,
            ..reply.status()
        };
        let witnesses: BTreeMap<_, _> = self
            .listed_responses()
            .filter(is_witness)
            .map(|(id, reply)| (id, status(reply)))
            .collect();
        let members = self.other_voters().count() + 1;
        // An earlier incarnation of an added member would have dialled these, unless a partition hid it throughout.
        let awaiting =
            self.peers.awaited_by.iter().filter(|id| witnesses.contains_key(*id)).count();
        let awaiting = if planted!("added_member_needs_all_voters") { 0 } else { awaiting };
        // Only the sole initial member itself can have added the others, even if none of them has met it.
        let has_grown = self.record.founders.len() == 1 && self.members.len() > 1;
        match judge(members, &witnesses) {
            Verdict::Begin | Verdict::Wait if has_grown => self
                .listed_responses()
                .next()
                .map_or(Verdict::Wait, |(peer, _)| Verdict::Known(peer)),
            Verdict::Begin if members == 1 && self.flags.joins => Verdict::Wait,
            Verdict::Wait if awaiting >= members / 2 => Verdict::Begin,
            verdict => verdict,
        }
    }

    /// The flag must not apply later, to the data that this member gets from its peers.
    fn spend_force(&mut self) {
        if self.is_forcing() {
            tracing::warn!("--force-new-cluster has no effect: the data directory is empty");
            self.record.is_forced = true;
        }
    }

    fn boot_first(&mut self) {
        self.spend_force();
        // The log supplies every later change.
        if !self.record.founders.is_empty() {
            self.members.clone_from(&self.record.founders);
        }
        // After a crash during the boot, the flags must lead to the ids in the WAL, or the record must.
        if self.flags.declared != Some(self.record.identity) {
            self.save();
            self.save_members();
        }
        self.boot(Boot::First);
    }
}
