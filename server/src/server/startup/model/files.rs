//! Carries out the effects on a model's data directory, one durable change at a time, in the order of `data_dir`.

use mettle_core::identity::BootId;

use super::disk::{Disk, Forgetting, Listing, Store, Wal, bits};
use super::log::{Keyed, ids, key, members};
use super::process::{INCARNATIONS, Turn};
use super::properties::Promise;
use super::rules::Rule;
use super::{Run, say};
use crate::server::startup::{Boot, Effect, Record};

/// More new WALs on one machine than any run has incidents, crashes and remedies.
const FIRST_STARTS_MAX: u64 = 12;

impl Run {
    pub(super) fn change_files(&mut self, m: usize, effect: &Effect, turn: &mut Turn) {
        match effect {
            Effect::Save(record) => self.save(m, record),
            Effect::SaveMembers(file) => {
                let ids = ids(file.identity.expect("this release names the owner"));
                let listing = Listing {
                    ids,
                    founders: members(&file.founders),
                    members: members(&file.members),
                };
                self.write(m, "writes its members file", |it| {
                    it.members = Some(Keyed::new(listing));
                });
            }
            Effect::SetAside { slot, with_log } => self.set_aside(m, usize::from(*slot), *with_log),
            Effect::RemoveState => self.write(m, "removes its store", |it| it.store = None),
            Effect::InstallState => {
                let store = turn.fetched.take().expect("a snapshot was fetched");
                self.write(m, "installs a peer's state", |it| it.store = Some(store));
            }
            Effect::BeginLog(boot, start) => {
                let store = self.world.machines[m].disk.store.clone().expect("it was installed");
                let mut wal = Wal { owner: store.owner, ..Wal::default() };
                self.write(m, "removes its WAL", |it| it.wal = None);
                self.write(m, "creates a WAL", |it| it.wal = Some(wal.clone()));
                wal.boot = *boot;
                self.write(m, "begins a new incarnation", |it| it.wal = Some(wal.clone()));
                (wal.term, wal.start, wal.log) = (start.term, store.log.clone(), store.log);
                self.write(m, "starts its WAL after that state", |it| it.wal = Some(wal));
                self.write(m, "renews its stamp file", |it| it.is_copy = false);
            }
            Effect::Erase => {
                self.world.machines[m].disk.is_contradicted = false;
                self.write(m, "erases its store", |it| it.store = None);
                self.write(m, "erases its WAL", |it| it.wal = None);
                self.write(m, "erases its members file", |it| it.members = None);
                self.write(m, "erases its met file", |it| it.met.clear());
                self.remove_markers(m, 0);
                self.write(m, "erases its record", |it| it.record = None);
            }
            effect => panic!("{effect:?} yields an event, but is not the last effect"),
        }
    }

    fn save(&mut self, m: usize, record: &Record) {
        let wanted = bits(record.markers());
        self.remove_markers(m, wanted);
        if !self.is_earlier_release {
            let what = self
                .story
                .as_ref()
                .map(|_| format!("records the phase {}", super::name(&record.phase)));
            self.write(m, &what.unwrap_or_default(), |it| {
                it.record = Some(Keyed::by_text(record.clone()));
            });
        }
        for bit in (0..9).map(|it| 1 << it).filter(|bit| wanted & bit != 0) {
            self.write(m, "creates a marker", |it| it.markers |= bit);
        }
    }

    fn remove_markers(&mut self, m: usize, kept: u16) {
        let unwanted = self.world.machines[m].disk.markers & !kept;
        for bit in (0..9).rev().map(|it| 1 << it).filter(|bit| unwanted & bit != 0) {
            self.write(m, "removes a marker", |it| it.markers &= !bit);
        }
    }

    fn set_aside(&mut self, m: usize, slot: usize, with_log: bool) {
        let disk = &self.world.machines[m].disk;
        let is_complete = disk.set_aside.get(slot - 1).is_some_and(|it| it[1].is_some());
        let slot = if is_complete { disk.set_aside.len() } else { slot - 1 };
        let deletes = self.broken == Some(Rule::UnreadFilesAreSetAside);
        let keep = |disk: &mut Disk, part: usize, writes| {
            if let Some(writes) = Option::filter(writes, |_| !deletes) {
                disk.set_aside.resize(disk.set_aside.len().max(slot + 1), [None; 2]);
                disk.set_aside[slot][part] = Some(writes);
            }
        };
        if with_log {
            self.write(m, if deletes { "deletes its WAL" } else { "sets its WAL aside" }, |disk| {
                let writes = disk.wal.take().map(|it| it.writes());
                keep(disk, 0, writes);
            });
        }
        self.write(m, if deletes { "deletes its store" } else { "sets its store aside" }, |disk| {
            let writes = disk.store.take().map(|store| store.writes());
            keep(disk, 1, writes);
        });
    }

    /// Imitates `Driver::boot` and `Opened::boot`.
    pub(super) fn boot(&mut self, m: usize, how: &Boot, turn: &mut Turn) -> BootId {
        let owner = turn.ids;
        if matches!(how, Boot::First { .. }) {
            let own = &mut self.world.machines[m];
            own.disk.home = None;
            let is_keyless = own.options.is_arbiter;
            let is_unaware = self.world.ghost.has_run.contains(&owner) && !own.disk.knows_of_wipe;
            let forgot = is_unaware.then_some(Forgetting::Empty);
            let fresh = Wal { owner, forgot, ..Wal::default() };
            self.write(m, "creates a WAL", |it| it.wal = it.wal.take().or(Some(fresh)));
            let empty = Store { owner, is_keyless, ..Store::default() };
            self.write(m, "creates a store", |it| it.store = it.store.take().or(Some(empty)));
        }
        let mut wal = self.world.machines[m].wal().clone();
        let mut boot = wal.boot;
        match how {
            Boot::First { .. } | Boot::Again => {}
            Boot::Force { former, own } => {
                let (former, nonce) =
                    (members(former), key((boot, m, self.world.ghost.copies_used)));
                (wal.term, wal.forgot) = (wal.term + 1, None);
                wal.log = wal.log.with_marker(wal.term, nonce, true);
                if former.len() > 1 {
                    wal.log = wal.log.with_members(&former, members(std::slice::from_ref(own)));
                }
                say!(self, m, "applies the force");
                self.check_force(m, &wal);
                self.write(m, "writes that to its WAL file", |it| it.wal = Some(wal.clone()));
            }
            Boot::Resume { floor, term, .. } => {
                (turn.floor, wal.term) = (Some((floor.term, floor.index)), wal.term.max(*term) + 1);
                self.write(m, "resumes from its old copy", |it| it.wal = Some(wal.clone()));
            }
        }
        if boot.incarnation == 0 {
            boot.incarnation = self.world.machines[m].incarnation;
            self.world.machines[m].incarnation += 1;
            self.require(Promise::ErasingEnds, boot.incarnation % INCARNATIONS < FIRST_STARTS_MAX);
        }
        wal.boot = how.after(boot);
        self.write(m, "records its boot", |it| it.wal = Some(wal));
        self.write(m, "renews its stamp file", |it| it.is_copy = false);
        self.world.machines[m].wal().boot
    }

    /// Makes one durable change, after which the process may crash.
    fn write(&mut self, m: usize, what: &str, change: impl FnOnce(&mut Disk)) {
        let (before, copies) = (self.world.machines[m].disk.clone(), self.world.copies());
        change(&mut self.world.machines[m].disk);
        if before != self.world.machines[m].disk {
            say!(self, m, "{what}");
            self.check_write(m, &before, copies);
            self.may_crash(m);
        }
    }
}
