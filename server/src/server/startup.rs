//! Decides whether a member starts, joins, repairs itself, waits or exits, both at startup and while it runs.
//!
//! [`Startup::step`] does no I/O and reads no clock. The `driver` carries out its effects, and the model checker runs
//! it as it is. `docs/design/recovery.md` has the rules and their assumptions.

mod blank;
mod conflict;
mod effect;
mod event;
mod force;
mod kind;
mod listing;
#[cfg(test)]
#[cfg(not(madsim))]
mod model;
mod peers;
mod record;
mod repair;
mod used;

use std::collections::BTreeSet;
use std::time::Duration;

use mettle_core::command::MemberRecord;
use mettle_core::config::cluster_id;
use mettle_core::consensus::types::NodeId;
use mettle_core::identity::BootId;
use mettle_core::node::Loss;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::wait_reasons::Wait;

pub(super) use self::effect::{Boot, ClusterView, Contact, Effect, Exit, Reading};
pub(super) use self::event::{
    Contents, Data, Event, Failure, Files, Flags, Misfit, Part, Reply, Round, Snapshot,
};
use self::peers::Peers;
pub(super) use self::peers::{are_same_urls, owner_of};
pub(super) use self::record::{Marker, Phase, Record, StateFault};
use crate::planted;

/// Delay between two rounds of requests.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Delay between two looks at something that only an operator or another cluster changes.
const POLL_DELAY: Duration = Duration::from_secs(1);

/// One process's view of its data directory and its peers.
#[derive(Clone, Debug)]
pub(super) struct Startup {
    flags: Flags,
    /// The data directory, with this process's changes to the small files.
    files: Files,
    record: Record,
    contents: Contents,
    /// The best known member list. Empty if only a peer can supply one.
    members: Vec<MemberRecord>,
    peers: Peers,
    /// The incarnation that this process has asked the cluster to readmit.
    rejoin: Option<BootId>,
    /// The boot under which the member takes part in Raft, once it does.
    running: Option<BootId>,
    /// The ids that this member took from a list, and that a peer has then reported as removed.
    removed_ids: BTreeSet<NodeId>,
    has_scrubbed: bool,
    /// A repair waits for room in `set-aside/`.
    needs_room: bool,
    effects: Vec<Effect>,
}

impl Startup {
    /// The first event must be [`Event::Listed`].
    pub(super) fn new(flags: Flags) -> Startup {
        Startup {
            record: Record::blank(&flags),
            flags,
            files: Files::default(),
            contents: Contents::default(),
            members: Vec::new(),
            peers: Peers::default(),
            rejoin: None,
            running: None,
            removed_ids: BTreeSet::new(),
            has_scrubbed: false,
            needs_room: false,
            effects: Vec::new(),
        }
    }

    /// Returns the effects to carry out, in order. A crash may follow any of them.
    pub(super) fn step(&mut self, event: Event) -> Vec<Effect> {
        match event {
            Event::Listed(files) => self.on_listed(files),
            Event::Opened(contents) => self.on_opened(contents),
            Event::Surveyed(round) => self.on_surveyed(round),
            Event::Checked(method) => self.on_checked(method),
            Event::Fetched(snapshot) => self.on_fetched(snapshot),
            Event::Booted(boot) => self.on_booted(boot),
            Event::CaughtUp => self.on_caught_up(),
            Event::Failed(failure, data) => self.on_failed(failure, data),
        }
        std::mem::take(&mut self.effects)
    }

    fn on_listed(&mut self, files: Files) {
        self.files = files;
        if self.needs_room && self.files.free_slot.is_none() {
            return self.wait_for_room();
        }
        self.needs_room = false;
        self.record = Record::load(&self.files, &self.flags);
        self.contents = Contents::default();
        self.peers.reset();
        if self.record.has_ids() {
            self.open();
        } else if self.flags.declared.is_some() {
            self.survey();
        } else {
            self.exit(Exit::BadFlags);
        }
    }

    fn open(&mut self) {
        let Record { identity, phase, state, .. } = self.record;
        let reading = match phase {
            // Opening would truncate a damaged tail. Without the markers, an earlier release may have replaced the WAL.
            Phase::WalDamaged | Phase::SettingAside(_) if self.has_markers() => Reading::StateOnly,
            Phase::WalDamaged | Phase::SettingAside(_) | Phase::Installing | Phase::Erasing => {
                Reading::Separately
            }
            _ if state.is_some() && phase != Phase::OldCopy => Reading::Separately,
            _ => Reading::Together,
        };
        self.emit([Effect::Open(identity, reading)]);
    }

    fn on_opened(&mut self, contents: Contents) {
        self.contents = contents;
        if self.stops_for_kind() {
            return;
        }
        let BootId { incarnation, boot } = self.contents.boot;
        let is_later = incarnation != self.record.boot.incarnation || boot > self.record.boot.boot;
        if !self.has_markers() && self.contents.log.is_read() && is_later {
            // An earlier release has run here. It changed the markers, but not the record.
            self.record =
                Record { boot: self.contents.boot, ..Record::import(&self.files, &self.flags) };
            self.save();
            return self.emit([Effect::List]);
        }
        self.record.is_forced &= self.flags.forces;
        self.load_members();
        let is_empty = self.contents.log == Part::Absent && self.contents.state == Part::Absent;
        if planted!("lost_wal_resumes_from_snapshot") && self.contents.log == Part::Absent {
            self.record.phase = Phase::Blank;
            return self.begin_blank();
        }
        if planted!("sole_voter_founds_again") && is_empty && self.is_alone() {
            self.record.phase = Phase::Blank;
        }
        let is_unread = [&self.contents.log, &self.contents.state].contains(&&Part::Unreadable);
        let has_log = self.contents.loss != Some(Loss::Log);
        self.record.phase = match self.record.phase {
            Phase::Blank if is_empty => return self.begin_blank(),
            Phase::SettingAside(slot) => {
                self.set_aside_all(slot);
                return self.emit([Effect::List]);
            }
            // An earlier release may have served here since.
            Phase::Erasing if self.contents.data.has_writes || is_unread => {
                Phase::Conflict(Record::unknown_peer(self.record.identity))
            }
            Phase::Erasing if self.flags.forces => {
                self.erase();
                return self.emit([Effect::List]);
            }
            // The flags may name only this member, so it stays in this phase until that cluster lists it again.
            Phase::Erasing => return self.survey(),
            Phase::Blank | Phase::Wiped | Phase::WalUnread if has_log => Phase::Active,
            Phase::Wiped if !is_empty => Phase::WalUnread,
            Phase::Blank | Phase::Active if !has_log => Phase::WalUnread,
            phase => phase,
        };
        self.begin_used();
    }

    fn on_surveyed(&mut self, round: Round) {
        if let Some(data) = &round.data {
            self.update(data.clone());
        }
        let is_current = round.data.is_some();
        self.report_other_clusters(&round.callers);
        let keeps_replies = self.record.phase == Phase::Blank;
        self.peers.note(round, keeps_replies);
        self.note_objection();
        if self.running.is_none() && self.has_taken_an_address() {
            return self.exit(Exit::AddressTaken);
        }
        if self.running.is_some() {
            self.watch_callers(is_current);
        } else if matches!(self.record.phase, Phase::Blank | Phase::Erasing)
            || !self.record.has_ids()
        {
            self.decide_blank();
        } else {
            self.decide_used();
        }
    }

    fn on_booted(&mut self, boot: BootId) {
        (self.running, self.contents.is_sound) = (Some(boot), true);
        self.record.is_forced = self.flags.forces;
        // A member that resumes from an old copy stays one until it has caught up.
        if self.record.phase != Phase::OldCopy {
            self.record.phase = Phase::Active;
        }
        self.save();
        if self.listed_in_file().is_none() {
            self.save_members();
        }
        self.peers.reset();
        self.emit([Effect::Serve(self.view()), Effect::Listen]);
    }

    fn on_caught_up(&mut self) {
        self.record.phase = Phase::Active;
        self.save();
        self.watch_callers(false);
    }

    /// Records what the next process must repair. A starting member records nothing: the next one finds the same.
    fn on_failed(&mut self, failure: Failure, data: Option<Data>) {
        if self.running.is_none() {
            return self.exit(if failure == Failure::Other { Exit::Fail } else { Exit::Restart });
        }
        if let Some(data) = data {
            self.update(data);
        }
        let phase = self.record.phase;
        self.record.phase = match failure {
            Failure::Other => return self.exit(Exit::Fail),
            Failure::WalUnreadable | Failure::WalDamaged if !self.others_have_quorum() => {
                return self.exit(Exit::BeyondHelp);
            }
            Failure::Removed => Phase::Removed,
            Failure::OldCopy(by) if self.is_alone() => Phase::Conflict(self.peer(by)),
            Failure::OldCopy(_) => Phase::OldCopy,
            Failure::Forked if phase == Phase::Active => Phase::Forked,
            Failure::WalUnreadable if phase == Phase::Active => Phase::WalUnread,
            Failure::WalDamaged => Phase::WalDamaged,
            Failure::Forked | Failure::WalUnreadable => phase,
            Failure::State(fault) => {
                self.record.state = Some(fault);
                phase
            }
        };
        self.save();
        self.exit(if failure == Failure::Removed { Exit::Fail } else { Exit::Restart });
    }

    fn update(&mut self, data: Data) {
        if !data.members.is_empty() {
            self.members.clone_from(&data.members);
        }
        self.contents.data = data;
    }

    /// Takes the members from the WAL and the store if they can be trusted, and otherwise from the small files.
    fn load_members(&mut self) {
        self.find_founders(&self.contents.founders.clone());
        let is_unchanged = self.contents.is_sound && !self.record.founders.is_empty();
        self.members = match self.listed_in_file() {
            _ if !self.contents.data.members.is_empty() => &self.contents.data.members,
            Some(listed) if !is_unchanged => listed,
            _ => &self.record.founders,
        }
        .clone();
        self.find_founders(&self.members.clone());
    }

    /// Recognises the initial members by their ids, which hash to the cluster id. No entry names them as voters.
    fn find_founders(&mut self, members: &[MemberRecord]) {
        let ids: Vec<_> = members.iter().map(|it| it.id).collect();
        if self.record.founders.is_empty()
            && ids.contains(&self.id())
            && cluster_id(ids) == self.record.identity.cluster_id
        {
            self.record.founders = members.to_vec();
        }
    }

    fn set_members(&mut self, members: Vec<MemberRecord>) {
        self.find_founders(&members);
        self.members = members;
    }

    fn listed_in_file(&self) -> Option<&Vec<MemberRecord>> {
        let file = self.files.members.as_ref()?;
        let is_own = file.identity.is_none_or(|it| it == self.record.identity);
        (is_own && !file.members.is_empty()).then_some(&file.members)
    }

    fn has_markers(&self) -> bool {
        self.files.markers == self.record.markers()
    }

    /// Makes the record durable, if it has changed.
    fn save(&mut self) {
        // Only a record with markers needs the boot, so a healthy restart writes nothing.
        if !self.record.markers().is_empty() {
            let read = self.contents.log.is_read().then_some(self.contents.boot);
            self.record.boot = self.running.or(read).unwrap_or(self.record.boot);
        }
        self.write_record();
    }

    fn write_record(&mut self) {
        if self.files.record.as_ref() != Some(&self.record) || !self.has_markers() {
            self.files.record = Some(self.record.clone());
            self.files.markers = self.record.markers();
            self.emit([Effect::Save(self.record.clone())]);
        }
    }

    fn save_members(&mut self) {
        let ClusterView { identity, founders, members } = self.view();
        let file = MembersFile { founders, members, identity: Some(identity) };
        // A new member replays lists from before its addition, in which another member may have its peer URL.
        if self.is_listed(self.id()) && self.files.members.as_ref() != Some(&file) {
            self.files.members = Some(file.clone());
            self.emit([Effect::SaveMembers(file)]);
        }
    }

    /// Empties a directory that has never held a write, and returns to the ids in the flags.
    fn erase(&mut self) {
        let Files { record, members, has_log, has_state, .. } = &self.files;
        if record.is_some() || members.is_some() || *has_log || *has_state {
            self.emit([Effect::Erase]);
        }
        self.files = Files { free_slot: self.files.free_slot, ..Files::default() };
        self.record = Record::blank(&self.flags);
        self.contents = Contents::default();
        self.members.clone_from(&self.record.founders);
    }

    fn view(&self) -> ClusterView {
        let Record { identity, founders, .. } = self.record.clone();
        ClusterView { identity, founders, members: self.members.clone() }
    }

    fn boot(&mut self, how: Boot) {
        if let Some(exit) = self.wrong_place_for_kind() {
            return self.exit(exit);
        }
        // Otherwise a crash and a lost marker would make this boot look like that of an earlier release.
        if matches!(how, Boot::Again | Boot::Resume { .. }) && !self.record.markers().is_empty() {
            self.record.boot = how.after(self.contents.boot);
            self.write_record();
        }
        self.emit([Effect::Boot(how, self.view())]);
    }

    fn wait(&mut self, reason: Wait) {
        self.emit([Effect::Wait(reason)]);
        self.retry();
    }

    fn retry(&mut self) {
        self.emit([Effect::Sleep(RETRY_DELAY)]);
        self.survey();
    }

    fn wait_for_room(&mut self) {
        self.needs_room = true;
        self.emit([Effect::Wait(Wait::SetAsideFull), Effect::Sleep(POLL_DELAY), Effect::List]);
    }

    fn exit(&mut self, exit: Exit) {
        self.emit([Effect::Exit(exit)]);
    }

    fn emit(&mut self, effects: impl IntoIterator<Item = Effect>) {
        self.effects.extend(effects);
    }

    fn id(&self) -> NodeId {
        self.record.identity.member_id
    }

    fn is_listed(&self, id: NodeId) -> bool {
        self.members.iter().any(|it| it.id == id)
    }

    fn voters(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(|it| !it.is_learner).map(|it| it.id)
    }

    fn other_voters(&self) -> impl Iterator<Item = NodeId> {
        self.voters().filter(|id| *id != self.id())
    }

    fn quorum(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    fn others_have_quorum(&self) -> bool {
        self.other_voters().count() >= self.quorum()
    }

    fn is_alone(&self) -> bool {
        self.voters().eq([self.id()])
    }
}
