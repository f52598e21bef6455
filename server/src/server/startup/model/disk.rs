//! A data directory, and what `data_dir::list` and `contents::examine` make of it. `real_disk` holds it to them.

use mettle_core::consensus::types::NodeId;
use mettle_core::identity::BootId;
use mettle_core::node::Loss;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::peer::History;

use super::log::{Ids, Keyed, Log, Member, Writes, identity, records};
use crate::server::startup::{Contents, Data, Files, Marker, Misfit, Part, Reading, Record};

#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Disk {
    pub record: Option<Keyed<Record>>,
    /// One bit for each of [`Marker::FILES`].
    pub markers: u16,
    pub members: Option<Keyed<Listing>>,
    pub met: Vec<(NodeId, BootId)>,
    pub wal: Option<Wal>,
    /// A WAL whose disk may still be mounted.
    pub unmounted: Option<Wal>,
    pub store: Option<Store>,
    /// The writes in the WAL and in the store of each subdirectory of `set-aside/`.
    pub set_aside: Vec<[Option<Writes>; 2]>,
    pub is_full: bool,
    /// Its birth stamp is that of another file.
    pub is_copy: bool,
    /// Ghost state: the ids under which the directory has held a write.
    pub held: Option<Ids>,
    /// Ghost state: a process has announced a conflict under its own cluster id, and no operator has ended it.
    pub is_contradicted: bool,
    /// Ghost state: a process has been told that the member's disk was wiped.
    pub knows_of_wipe: bool,
    /// Ghost state: the writes at stake since a force was refused, if the flag has been set ever since.
    pub warned_of: Writes,
    /// Ghost state: the machine that the directory was taken from.
    pub home: Option<usize>,
}

/// The `members` file.
#[derive(Clone, Debug, Hash)]
pub(super) struct Listing {
    pub ids: Ids,
    pub founders: Vec<Member>,
    pub members: Vec<Member>,
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Wal {
    pub owner: Ids,
    pub boot: BootId,
    pub term: u64,
    /// The WAL holds only the part of `log` that follows this.
    pub start: Log,
    pub log: Log,
    /// It does not open, but salvage can still read its writes.
    pub is_damaged: bool,
    /// Ghost state: the member has promised more than this WAL shows, and has not been told so.
    pub forgot: Option<Forgetting>,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Forgetting {
    OldCopy,
    FileCopy,
    Empty,
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Store {
    pub owner: Ids,
    pub log: Log,
    /// Nothing has been applied since it came from a snapshot.
    pub is_installed: bool,
    pub is_damaged: bool,
    /// It is an arbiter's.
    pub is_keyless: bool,
}

impl Store {
    pub(super) fn writes(&self) -> Writes {
        if self.is_keyless { 0 } else { self.log.writes }
    }
}

pub(super) fn bits(markers: impl IntoIterator<Item = Marker>) -> u16 {
    markers.into_iter().map(|it| 1 << it as u16).sum()
}

impl Wal {
    pub(super) fn writes(&self) -> Writes {
        self.log.writes & !self.start.writes
    }
}

impl Disk {
    /// Returns the writes that any tool could still read here.
    pub(super) fn copies(&self) -> Writes {
        let live = [self.wal.as_ref().map(Wal::writes), self.store.as_ref().map(Store::writes)];
        self.set_aside.iter().flatten().chain(&live).flatten().fold(0, |all, it| all | it)
    }

    pub(super) fn files(&self) -> Files {
        let has = |marker: &Marker| self.markers & bits([*marker]) != 0;
        Files {
            record: self.record.as_deref().cloned(),
            markers: Marker::FILES.iter().map(|it| it.0).filter(has).collect(),
            members: self.members.as_ref().map(|it| MembersFile {
                founders: records(&it.founders),
                members: records(&it.members),
                identity: Some(identity(it.ids)),
            }),
            owner: self.wal.as_ref().map(|it| identity(it.owner)),
            has_log: self.wal.is_some(),
            has_state: self.store.is_some(),
            is_copy: self.is_copy,
            free_slot: (!self.is_full).then_some(self.set_aside.len() as u8 + 1),
        }
    }

    /// Returns the WAL if it opens and has been used.
    pub(super) fn readable_wal(&self) -> Option<&Wal> {
        self.wal.as_ref().filter(|it| !it.is_damaged && it.boot.incarnation != 0)
    }

    /// Returns the part that is missing, damaged or behind the other, if the two are opened together.
    pub(super) fn loss(&self) -> Option<Loss> {
        let Some(wal) = self.readable_wal() else { return Some(Loss::Log) };
        let Some(store) = &self.store else {
            return (wal.start.index() > 0).then_some(Loss::State);
        };
        if store.is_damaged || store.log.index() < wal.start.index() {
            return Some(Loss::State);
        }
        let is_another_life = store.log.life(wal.owner.1).is_some_and(|(known, _)| {
            wal.boot.disks_lost() <= known.disks_lost()
                && (known.incarnation != wal.boot.incarnation || wal.boot.boot < known.boot)
        });
        let is_behind = store.log.index() > wal.log.index() && !store.is_installed;
        (is_another_life || is_behind).then_some(Loss::Log)
    }

    /// Makes the changes of opening both parts together: creates the store, and records an installed snapshot.
    pub(super) fn reconcile(&mut self, is_keyless: bool) {
        let Some(owner) = self.readable_wal().map(|it| it.owner) else { return };
        let store =
            self.store.get_or_insert_with(|| Store { owner, is_keyless, ..Store::default() });
        let log = store.log.clone();
        let is_sound = store.is_keyless == is_keyless && self.loss().is_none();
        if let Some(wal) = self.wal.as_mut().filter(|it| is_sound && it.log.index() < log.index()) {
            wal.term = wal.term.max(log.last().term);
            (wal.start, wal.log) = (log.clone(), log);
        }
    }

    /// Returns `None` if a file belongs to another member.
    pub(super) fn contents(
        &self,
        ids: Ids,
        reading: Reading,
        is_arbiter: bool,
    ) -> Option<Contents> {
        let opened = self.wal.as_ref().filter(|_| reading != Reading::StateOnly);
        let store = self.store.as_ref().filter(|it| !it.is_damaged);
        if opened.is_some_and(|it| it.owner != ids) || store.is_some_and(|it| it.owner != ids) {
            return None;
        }
        let mut contents = Contents { loss: Some(Loss::Log), ..Contents::default() };
        if let Some(store) = store {
            let log = opened.and(self.readable_wal()).map_or(&store.log, |wal| &wal.log);
            contents.was_data_member = store.is_keyless && log.data_members.contains(&ids.1);
            contents.misfit = match (store.is_keyless, is_arbiter) {
                (true, false) => Some(Misfit::ArbiterStore { is_empty: store.log.index() == 0 }),
                (false, true) => Some(Misfit::DataStore),
                _ => None,
            };
        }
        if let Some(store) = store.filter(|it| it.log.index() > 0) {
            contents.state = Part::Read(store.log.history.clone());
            let has_writes = store.writes() != 0;
            let latest_write = if has_writes { store.log.index() } else { 0 };
            contents.data = Data {
                history: store.log.history.clone(),
                has_writes,
                latest_write,
                ..Data::default()
            };
        } else if self.store.is_some() && store.is_none() {
            contents.state = Part::Unreadable;
        }
        let Some(wal) = opened.and(self.readable_wal()) else {
            if self.wal.is_some() && opened.is_none_or(|it| it.is_damaged) {
                contents.log = Part::Unreadable;
            }
            return Some(contents);
        };
        let (start, history) = (wal.start.index(), &wal.log.history);
        let has_lineage = history.lineage.tenures.last().is_some_and(|it| it.index > start)
            || store.is_some_and(|it| it.log.index() >= start);
        contents.data.history = if has_lineage { history.clone() } else { History::default() };
        let Data { has_writes, latest_write, .. } = &mut contents.data;
        if wal.log.index() > start && wal.log.index() >= *latest_write {
            *latest_write = start.min(*latest_write);
        }
        if wal.writes() != 0 {
            *has_writes = true;
            *latest_write = wal.log.latest_write.max(*latest_write);
        }
        contents.log = Part::Read(contents.data.history.clone());
        (contents.boot, contents.term, contents.start) = (wal.boot, wal.term, start);
        if wal.log.founders.0 > start {
            contents.founders = records(&wal.log.founders.1);
        }
        contents.loss = (contents.state == Part::Unreadable).then_some(Loss::State);
        if reading == Reading::Together {
            contents.loss = self.loss();
            contents.is_sound = contents.loss.is_none();
        }
        if contents.is_sound {
            let Data { has_writes, latest_write, .. } = contents.data;
            contents.data = Data { has_writes, latest_write, ..wal.log.data() };
        }
        Some(contents)
    }
}
