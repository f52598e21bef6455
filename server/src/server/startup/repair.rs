//! Repairs a lost store or WAL from the peers.
//!
//! **The store** is derived from the log, so it is rebuilt by replay if the WAL starts at the first entry. Otherwise
//! its corrupt records are fetched from peers, and if that is not enough it is replaced by a peer's snapshot.
//!
//! **The WAL** held the member's votes and acknowledged entries. A member without it asks the cluster to readmit it
//! with a new incarnation, by committing a [`Rejoin`](mettle_core::command::Rejoin) entry. It then fetches a snapshot
//! that includes the entry, and starts a new WAL after it.
//!
//! A file is deleted only if it was read and the snapshot includes it. Any other is set aside.

use std::time::Duration;

use mettle_core::command::LeaderTerm;
use mettle_core::identity::BootId;
use mettle_core::node::Loss;
use mettle_core::node::integrity::repair_stats::RepairMethod;
use mettle_core::node::wait_reasons::Wait;
use mettle_core::peer::{Condition, History, Roster};

use super::peers::lists;
use super::{Boot, Effect, Exit, Part, Phase, Reply, Snapshot, Startup, StateFault};
use crate::{planted, probe};

/// A WAL that failed to open is tried again after this long, since its disk may have been mounted.
const REOPEN_AFTER: Duration = Duration::from_secs(5);
/// When the member rereads its own store, in case no peer has an intact one, and how often it repeats that.
const SCRUB_AFTER: [Duration; 2] = [Duration::from_secs(4), Duration::from_secs(20)];
/// For how many election timeouts a member without a member list waits for a caller. A hung dial is retried after two.
const CALLER_TIMEOUTS: u32 = 3;

/// Returns whether the committed history `new` provably holds every entry of `old`.
fn includes(new: &History, old: &History) -> bool {
    // A leader's marker follows its first, empty entry.
    let overwrites = |it: &LeaderTerm| {
        it.term > old.last.term
            && it.index.saturating_sub(u64::from(!it.is_forced)) <= old.last.index
    };
    old.lineage.tenures.last().is_some_and(|last| new.lineage.tenures.contains(last))
        && old.last.index <= new.committed.index
        && !new.lineage.tenures.iter().any(overwrites)
}

impl Startup {
    pub(super) fn needs_log(&self) -> bool {
        let is_recorded = matches!(
            self.record.phase,
            Phase::Wiped | Phase::OldCopy | Phase::WalDamaged | Phase::Installing
        );
        is_recorded || self.contents.loss == Some(Loss::Log)
    }

    pub(super) fn needs_state(&self) -> bool {
        self.record.state.is_some() && !self.needs_log()
    }

    /// Returns whether a peer may supply the state or the member list.
    ///
    /// A forced or restored member's former peers dial it too. If it has no lineage left to reveal that fork, only the
    /// boots do: former peers have not seen its last one.
    pub(super) fn is_source(&self, reply: &Reply) -> bool {
        let own = &self.contents.data.history;
        let is_listed = reply.from.id.is_some_and(|id| self.is_listed(id));
        // The initial members include the former peers.
        let is_current = is_listed && !self.has_lost_its_list();
        let is_forked = reply
            .history()
            .is_some_and(|it| own.is_forked_from(it) || own.lineage.was_forced_from(&it.lineage));
        let is_proven =
            !own.lineage.tenures.is_empty() || reply.status().life == self.contents.boot;
        reply.status.is_some_and(|it| !it.is_removed)
            && if self.needs_log() {
                is_listed || !is_forked
            } else {
                !is_forked && (is_current || is_proven)
            }
    }

    pub(super) fn rebuild_state(&mut self) {
        if self.discard_state() {
            self.emit([Effect::RemoveState]);
            self.finish_state(RepairMethod::StateFromLog);
        }
    }

    /// Sets the store aside unless it is empty. Returns `false` if there is no room for it.
    fn discard_state(&mut self) -> bool {
        match self.files.free_slot {
            _ if self.contents.state == Part::Absent => {}
            Some(slot) => self.emit([Effect::SetAside { slot, with_log: false }]),
            None => self.wait_for_room(),
        }
        !self.needs_room
    }

    fn finish_state(&mut self, method: RepairMethod) {
        self.record.state = None;
        self.save();
        self.emit([Effect::Repaired(method), Effect::List]);
    }

    fn sources(&self) -> Vec<&Reply> {
        self.peers
            .responses
            .values()
            .filter(|it| !self.is_forcing() && self.is_source(it))
            .collect()
    }

    /// Returns whether no peer will ever supply the state.
    fn is_on_its_own(&self) -> bool {
        self.is_forcing()
            || self.has_listened() && self.members.len() == 1 && self.sources().is_empty()
    }

    /// Returns whether the member knows its peers, or they have had the time to dial it.
    fn has_listened(&self) -> bool {
        !self.has_lost_its_list()
            || self.peers.waited >= CALLER_TIMEOUTS * self.flags.election_timeout
    }

    pub(super) fn repair_state(&mut self) {
        if let Some(by) = self.removed_by().filter(|_| !self.is_forcing()) {
            return self.exit(Exit::Removed(by));
        }
        // An operator who forces a store that differs has chosen it.
        if self.record.state == Some(StateFault::Differs) && !self.is_forcing() {
            return self.on_checked(None);
        }
        let scrubs = self.is_on_its_own()
            || self.peers.waited >= SCRUB_AFTER[usize::from(self.has_scrubbed)];
        if scrubs {
            (self.has_scrubbed, self.peers.waited) = (true, self.peers.waited.min(SCRUB_AFTER[0]));
        }
        let peers = self.sources().into_iter().map(|it| it.from.clone()).collect();
        self.emit([Effect::Check { peers, start: self.contents.start, scrubs }]);
    }

    pub(super) fn on_checked(&mut self, method: Option<RepairMethod>) {
        let mut sources = self.sources();
        sources.retain(|it| {
            it.roster.is_some() && it.committed().is_none_or(|it| it.index >= self.contents.start)
        });
        match (method, self.peers.pick(&sources)) {
            (Some(method), _) => self.finish_state(method),
            _ if self.is_on_its_own() => self.exit(Exit::StateLost(self.contents.start)),
            (None, Some(from)) => {
                self.emit([Effect::Wait(Wait::State), Effect::Fetch(from, BootId::default())]);
            }
            (None, None) => {
                // No state of another history continues this WAL, however long the member waits.
                let own = &self.contents.data.history;
                let is_forked = |it: &Reply| it.history().is_some_and(|it| own.is_forked_from(it));
                let forked = self.listed_responses().filter(|(_, it)| is_forked(it));
                let peers: Vec<_> = forked.map(|(id, _)| id).collect();
                let has_no_source = !peers.is_empty() && peers.len() + 1 >= self.members.len();
                self.wait(if has_no_source {
                    Wait::Forked { peers, has_state: false }
                } else {
                    Wait::State
                });
            }
        }
    }

    pub(super) fn repair_log(&mut self) {
        let silent = self.silent();
        let reason = match self.record.phase {
            Phase::Wiped => Wait::Wiped { silent },
            _ if self.contents.is_sound => Wait::OldCopy { silent },
            _ => Wait::Log { silent },
        };
        let has_asked_all = self.listed_responses().count() + 1 >= self.members.len()
            && (self.members.len() > 1 || self.has_listened());
        match self.removed_by() {
            Some(by) if self.record.phase == Phase::Wiped && self.flags.joins => {
                self.look_up_again(by);
            }
            Some(by) => self.exit(Exit::Removed(by)),
            None if self.is_served() => self.rejoin(reason),
            None if self.contents.is_sound => match self.resume() {
                Some(how) => {
                    self.load_members();
                    self.boot(how);
                }
                None => self.wait(reason),
            },
            // Any peer may know of a larger cluster, so this needs them all.
            None if has_asked_all && !self.may_be_readmitted() => self.exit(Exit::BeyondHelp),
            None if self.may_reopen() && self.peers.waited >= REOPEN_AFTER => {
                self.emit([Effect::List]);
            }
            None => self.wait(reason),
        }
    }

    /// Returns whether any member list gives the others a quorum. Without a leader, the adopted list may be that of a
    /// peer that has yet to apply a promotion.
    fn may_be_readmitted(&self) -> bool {
        let has_quorum = |roster: &Roster| {
            let voters = || roster.members.iter().filter(|member| !member.is_learner);
            voters().filter(|voter| voter.id != self.id()).count() > voters().count() / 2
        };
        let mut rosters = self.own_rosters().filter(|(reply, _)| self.is_source(reply));
        self.others_have_quorum()
            || rosters.any(|(_, roster)| lists(roster, self.id()) && has_quorum(roster))
    }

    fn may_reopen(&self) -> bool {
        self.rejoin.is_none() && matches!(self.record.phase, Phase::Wiped | Phase::WalUnread)
    }

    /// Asks to be readmitted above every incarnation that a peer knows, and then fetches a snapshot.
    fn rejoin(&mut self, reason: Wait) {
        let incarnation = self.flags.incarnation;
        let mut wanted = self.rejoin.unwrap_or(BootId::default().anew(incarnation));
        let running: Vec<_> =
            self.listed_responses().map(|it| it.1).filter(|it| it.is_running()).collect();
        for known in running.iter().map(|it| it.status().life) {
            if known.incarnation != incarnation && known.disks_lost() >= wanted.disks_lost() {
                wanted = known.anew(incarnation);
            }
        }
        let admitting: Vec<_> =
            running.into_iter().filter(|it| it.status().life == wanted).collect();
        let source = self.peers.pick(&admitting);
        self.rejoin = Some(wanted);
        match source {
            Some(from) => self.emit([Effect::Fetch(from, wanted)]),
            None => self.wait(reason),
        }
    }

    pub(super) fn on_fetched(&mut self, snapshot: Option<Snapshot>) {
        let Some(Snapshot { history, boot, was_data_member }) = snapshot else {
            return self.retry();
        };
        if was_data_member {
            return self.exit(Exit::WasDataMember);
        }
        let continues = history.committed.index >= self.contents.start
            && !self.contents.data.history.is_forked_from(&history);
        if let Some(boot) = boot.filter(|it| self.needs_log() && self.rejoin == Some(*it)) {
            self.replace_log(&history, boot);
        } else if !self.needs_state() || !continues {
            probe!("peer's state rejected");
            self.retry();
        } else if self.discard_state() {
            self.emit([Effect::InstallState]);
            self.finish_state(RepairMethod::StateFromPeer);
        }
    }

    fn replace_log(&mut self, new: &History, boot: BootId) {
        let is_included = |part: &Part| match part {
            Part::Absent => true,
            Part::Unreadable => false,
            Part::Read(old) => !self.contents.data.has_writes || includes(new, old),
        };
        let is_kept = self.record.state.is_some()
            || !is_included(&self.contents.log)
            || !is_included(&self.contents.state);
        let is_kept = if planted!("repair_deletes_unread_files") { false } else { is_kept };
        match self.files.free_slot {
            Some(slot) if is_kept => {
                self.record.phase = Phase::SettingAside(slot);
                self.save();
                self.set_aside_all(slot);
            }
            None if is_kept => return self.wait_for_room(),
            _ => {
                self.record.phase = Phase::Installing;
                self.save();
            }
        }
        self.emit([Effect::InstallState, Effect::BeginLog(boot, new.committed)]);
        self.record.phase = Phase::Active;
        self.save_members();
        self.finish_state(RepairMethod::LogFromPeer);
    }

    pub(super) fn set_aside_all(&mut self, slot: u8) {
        self.emit([Effect::SetAside { slot, with_log: true }]);
        (self.record.phase, self.record.state) = (Phase::Installing, None);
        self.save();
    }

    /// Decides whether an old copy may resume because too few members are intact to repair it. If all voters report a
    /// readable WAL, the newest log anywhere is among them, so stale members may vote for its owner.
    fn resume(&self) -> Option<Boot> {
        let own = &self.contents.data.history;
        let reports = || self.listed_responses().filter_map(|(_, it)| it.report.as_ref());
        let newest =
            reports().filter(|it| it.history.last > own.last).max_by_key(|it| it.history.last);
        let members = newest.map_or(&self.members, |report| &report.members);
        let voters: Vec<_> = members.iter().filter(|it| !it.is_learner).map(|it| it.id).collect();
        let (mut histories, mut intact) = (vec![own], 0);
        for id in voters.iter().filter(|id| **id != self.id()) {
            let report = self.peers.responses.get(id)?.report.as_ref()?;
            match report.condition {
                Condition::Leaderless => intact += 1,
                Condition::OldCopy => {}
                Condition::Serving | Condition::Empty | Condition::Waiting => return None,
            }
            histories.push(&report.history);
        }
        let floor = histories.iter().map(|history| history.last).max()?;
        let is_one_history =
            histories.iter().all(|one| histories.iter().all(|other| !one.is_forked_from(other)));
        let is_safe = is_one_history && reports().all(|report| report.history.committed <= floor);
        let term = reports().map(|report| report.term).max().unwrap_or(0);
        let disks_lost = self
            .peers
            .responses
            .values()
            .map(|it| it.status().life.disks_lost())
            .max()
            .unwrap_or(0);
        (is_safe && voters.contains(&self.id()) && intact <= voters.len() / 2)
            .then_some(Boot::Resume { floor, term, disks_lost })
    }
}
