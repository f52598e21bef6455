//! The start of a member that has run before.

use std::collections::BTreeSet;

use mettle_core::command::MemberRecord;
use mettle_core::consensus::types::NodeId;
use mettle_core::identity::Identity;
use mettle_core::node::Loss;
use mettle_core::node::wait_reasons::Wait;
use mettle_core::peer::Condition;

use super::peers::{lists, owner_of};
use super::{Boot, Exit, Marker, Phase, RETRY_DELAY, Reply, Startup, StateFault};
use crate::planted;

impl Startup {
    pub(super) fn begin_used(&mut self) {
        if self.flags.forces && !self.is_forcing() {
            tracing::warn!(
                "ignoring --force-new-cluster: it was already applied or refused, and takes effect again only after a \
                 start without it"
            );
        }
        if !self.is_forcing() && self.halts_in_conflict() {
            return;
        }
        // The copy may lack votes and acknowledged writes. A force gives those up.
        let is_copy =
            self.files.is_copy && self.record.phase == Phase::Active && !self.is_forcing();
        if is_copy && !self.is_alone() {
            self.record.phase = Phase::OldCopy;
        }
        let is_state_lost = self.contents.loss == Some(Loss::State)
            && self.record.state.is_none()
            && !self.needs_log();
        if is_state_lost {
            self.record.state = Some(StateFault::Damaged);
        }
        // Ids that only the flags supply may be wrong, and must not outlast them.
        let Self { files, contents, .. } = &*self;
        let is_sure = files.record.is_some()
            || files.members.is_some()
            || files.owner.is_some()
            || contents.state.is_read();
        let is_log_lost =
            self.record.phase == Phase::WalUnread && !files.markers.contains(&Marker::LogUnread);
        if is_sure {
            self.save();
        }
        if is_copy && self.is_alone() {
            // Only after the save, which makes a spent `--force-new-cluster` usable again.
            self.exit(Exit::Copied);
        } else if is_state_lost || is_log_lost && is_sure && self.others_have_quorum() {
            // A repair begins in a new process, which reads the files once more: a read error may pass.
            self.exit(Exit::Restart);
        } else if self.needs_state() && self.contents.start == 0 {
            self.rebuild_state();
        } else if self.is_lone_start() {
            // A learner that is down must not delay the only voter.
            self.await_callers(self.lone_contacts());
        } else if self.is_forcing() {
            self.begin_force();
        } else if self.is_alone() {
            self.await_callers(BTreeSet::new());
        } else if self.is_healthy() && self.is_in_place() && !self.is_first_start_after_restore() {
            self.start();
        } else {
            self.survey();
        }
    }

    fn is_healthy(&self) -> bool {
        self.record.phase == Phase::Active && self.contents.is_sound && !self.members.is_empty()
    }

    fn is_lone_start(&self) -> bool {
        self.is_healthy() && self.is_alone() && !self.is_forcing()
    }

    pub(super) fn decide_used(&mut self) {
        if self.members.is_empty() || self.needs_log() || self.needs_state() {
            self.refresh_members();
        }
        if self.asks_new(if self.is_lone_start() { self.lone_contacts() } else { self.contacts() })
        {
            return;
        }
        if let Some((identity, members, has_leader)) = self.replacement() {
            return self.join(identity, members, has_leader);
        }
        let may_force = self.is_forcing() && !self.members.is_empty();
        if let Some(expected) = self.url_owner().filter(|_| !may_force) {
            return self.exit(Exit::WrongMachine { expected, found: self.record.identity });
        }
        if self.members.is_empty() && !(self.is_forcing() && self.contents.loss == Some(Loss::Log))
        {
            let is_declared = self.flags.declared == Some(self.record.identity);
            let reason = if is_declared { self.unlisted() } else { Wait::IdMismatch };
            return self.wait_to_be_listed(reason);
        }
        match self.record.phase {
            _ if self.needs_state() => self.repair_state(),
            _ if self.is_forcing() => self.force(),
            _ if self.needs_log() => self.repair_log(),
            Phase::Forked => self.start_unless_forked(),
            Phase::Removed => self.start_unless_removed(),
            _ if self.is_first_start_after_restore() => self.start_restored(),
            // Only a peer can tell a member that has moved from another member's old disk.
            _ if !self.is_in_place()
                && !self.is_alone()
                && self.listed_responses().count() == 0 =>
            {
                self.wait(Wait::IdMismatch);
            }
            _ => self.start_unless_contradicted(),
        }
    }

    /// Takes the member list of the best informed peer. Any known member may have been replaced.
    fn refresh_members(&mut self) {
        let is_trusted =
            |reply: &Reply| self.members.is_empty() || reply.is_informed() && self.is_source(reply);
        let is_listed = |reply: &Reply| reply.from.id.is_some_and(|id| self.is_listed(id));
        let listing = self
            .own_rosters()
            .filter(|(reply, roster)| lists(roster, self.id()) && is_trusted(reply));
        let best = listing
            .max_by_key(|(reply, _)| (reply.has_leader, is_listed(reply), reply.committed()));
        if let Some((_, roster)) = best.filter(|(_, roster)| roster.members != self.members) {
            crate::probe!("recovering member updates its peer list");
            self.set_members(roster.members.clone());
        }
    }

    /// Returns whether this member's own files show it at the configured peer URLs, or give no reason to ask.
    fn is_in_place(&self) -> bool {
        match owner_of(&self.members, &self.flags.urls) {
            Some(owner) => owner == self.id() || self.confirmed_by_file().is_some(),
            None => !self.is_listed(self.id()) || !self.flags.names_url,
        }
    }

    /// A member that replays its log sees former owners of its URLs, which the `members` file never shows.
    fn confirmed_by_file(&self) -> Option<&Vec<MemberRecord>> {
        if planted!("reused_peer_url_rejected") {
            return None;
        }
        self.listed_in_file().filter(|it| owner_of(it, &self.flags.urls) == Some(self.id()))
    }

    /// Returns the member that has the configured peer URLs, if this directory is another's and in the wrong machine.
    pub(super) fn url_owner(&self) -> Option<Identity> {
        if planted!("foreign_disk_accepted") {
            return None;
        }
        let urls = &self.flags.urls;
        if self.members.is_empty() {
            let is_sure = |cluster_id, reply: &Reply| {
                reply.has_leader || cluster_id != self.record.identity.cluster_id
            };
            let mut sure =
                self.peers.rosters().filter(|(reply, roster)| is_sure(roster.cluster_id, reply));
            return sure.find_map(|(_, roster)| self.place_in(roster));
        }
        let own = owner_of(&self.members, urls)
            .filter(|_| self.confirmed_by_file().is_none() && !self.has_lost_its_list());
        let owner = match self.newest_list() {
            // The directory may predate the addition of the URLs' owner.
            Some(newest) if newest.iter().any(|it| it.id == self.id()) => {
                owner_of(newest, urls).or(own)
            }
            _ => own,
        };
        let owner = if planted!("reused_peer_url_rejected") { own.or(owner) } else { owner };
        owner.filter(|owner| *owner != self.id()).map(|owner| self.peer(owner))
    }

    /// Returns whether only the initial members are left in the files. They may all have moved or gone.
    pub(super) fn has_lost_its_list(&self) -> bool {
        !self.contents.is_sound
            && self.contents.data.members.is_empty()
            && self.listed_in_file().is_none()
            && self.members == self.record.founders
    }

    /// Returns the newest list that overrules the local one. Only an intact WAL shows whether a leaderless peer lags.
    fn newest_list(&self) -> Option<&Vec<MemberRecord>> {
        let own = &self.contents.data.history;
        let reports = self.listed_responses().filter_map(|(_, reply)| reply.report.as_ref());
        let informed = reports.filter(|it| {
            (it.condition == Condition::Serving || self.is_healthy())
                && it.history.committed >= own.committed
                && !own.is_forked_from(&it.history)
        });
        informed.max_by_key(|it| it.history.committed).map(|it| &it.members)
    }

    pub(super) fn start(&mut self) {
        if owner_of(&self.members, &self.flags.urls).is_some_and(|owner| owner != self.id())
            && let Some(current) = self.confirmed_by_file().or(self.newest_list())
        {
            self.members = current.clone();
        }
        self.boot(Boot::Again);
    }

    fn is_first_start_after_restore(&self) -> bool {
        // The restore itself records the first boot.
        self.contents.data.history.is_fresh_restore()
            && self.contents.boot.boot == 1
            && !self.is_alone()
            && !self.flags.founds_with_quorum
    }

    /// A member that was not restored may hold later writes, so the restored ones must not form a quorum without it.
    fn start_restored(&mut self) {
        let (foreign, same): (Vec<_>, Vec<_>) =
            self.listed_responses().partition(|(_, reply)| self.is_foreign(reply));
        let is_serving = same.iter().any(|(_, reply)| reply.condition() == Condition::Serving);
        let others: Vec<_> =
            self.other_voters().filter(|id| foreign.iter().any(|it| it.0 == *id)).collect();
        if self.voters().count() - others.len() < self.quorum() {
            self.wait(Wait::Forked { peers: others, has_state: true });
        } else if is_serving || others.is_empty() && !self.awaits_founders() {
            self.start();
        } else if self.peers.waited < 2 * RETRY_DELAY {
            self.retry();
        } else {
            self.wait(Wait::Restored { silent: self.silent(), others });
        }
    }

    fn start_unless_forked(&mut self) {
        let is_foreign =
            |id: &NodeId| self.peers.responses.get(id).is_some_and(|it| self.is_foreign(it));
        let peers: Vec<_> = self.other_voters().filter(is_foreign).collect();
        if self.voters().count() - peers.len() < self.quorum() {
            self.wait(Wait::Forked { peers, has_state: true });
        } else {
            self.start_unless_contradicted();
        }
    }

    /// A cluster that was rolled back may have forgotten the removal.
    fn start_unless_removed(&mut self) {
        let accepts = |it: &Reply| it.condition() == Condition::Serving && !self.is_foreign(it);
        match self.removed_by() {
            None if self.listed_responses().any(|(_, it)| accepts(it)) => {
                // Before the boot, because a record of the removal with that boot would look like a new removal.
                self.record.phase = Phase::Active;
                self.save();
                self.start_unless_contradicted();
            }
            by => self.exit(Exit::Removed(by.unwrap_or(self.id()))),
        }
    }

    /// Returns whether a peer has another history. Without lineages, only the incarnation that it knows can tell.
    fn is_foreign(&self, reply: &Reply) -> bool {
        let (own, status) = (&self.contents.data.history, reply.status());
        let knows_another = status.is_removed
            || ![0, self.contents.boot.incarnation].contains(&status.life.incarnation);
        match reply.history() {
            Some(theirs) => own.is_forked_from(theirs) || knows_another && own.is_fresh_restore(),
            None => knows_another,
        }
    }
}
