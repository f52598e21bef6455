//! The model's driver: feeds the real [`Startup::step`], and carries out its effects in the order of `data_dir`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::Hash;
use std::time::Duration;

use mettle_core::config::cluster_id;
use mettle_core::consensus::types::NodeId;
use mettle_core::identity::BootId;
use mettle_core::node::integrity::repair_stats::RepairMethod;

use super::disk::{Disk, Forgetting, Listing, Store, Wal, bits};
use super::log::{
    Ids, Keyed, Life, Log, Member, identity, ids, key, members, records, url, url_number,
};
use super::properties::Promise;
use super::rules::Rule;
use super::{Run, say};
use crate::server::startup::{
    Boot, ClusterView, Contact, Effect, Event, Failure, Flags, Reading, Record, Snapshot, Startup,
};

/// Longer than every timer of startup.
pub(super) const LONG: Duration = Duration::from_mins(1);
/// Each machine has this many incarnations to itself.
pub(super) const INCARNATIONS: u64 = 100;
/// More new WALs on one machine than any run has incidents and crashes.
const FIRST_STARTS_MAX: u64 = 8;
/// The memo of steps is emptied at this size, to bound its memory.
const MEMO_MAX: usize = 200_000;

/// A command line.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Options {
    pub url: u8,
    /// The URLs in `--initial-cluster`.
    pub listed: Vec<u8>,
    pub joins: bool,
    pub forces: bool,
}

impl Options {
    pub(super) fn founders(&self) -> Vec<Member> {
        self.listed.iter().map(|&url| Member { id: url.into(), url, is_learner: false }).collect()
    }

    pub(super) fn ids(&self) -> Ids {
        (cluster_id(self.listed.iter().map(|&url| url.into()).collect()), self.url.into())
    }

    pub(super) fn flags(&self, incarnation: u64) -> Flags {
        Flags {
            urls: vec![url(self.url)],
            names_url: true,
            other_urls: self
                .listed
                .iter()
                .filter(|it| **it != self.url)
                .map(|it| url(*it))
                .collect(),
            declared: Some(identity(self.ids())),
            founders: records(&self.founders()),
            joins: self.joins,
            forces: self.forces,
            dial_period: Duration::from_millis(400),
            election_timeout: Duration::from_secs(1),
            incarnation,
        }
    }
}

/// The decision after an event, and the effects that it returned.
#[derive(Clone, Debug)]
pub(super) struct Step {
    startup: Keyed<Startup>,
    effects: Vec<Keyed<Effect>>,
}

impl Hash for Step {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        // A process rests only before the last effect.
        (&self.startup, self.effects.last()).hash(hasher);
    }
}

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct Process {
    step: Keyed<Step>,
    /// The latest `Show`.
    pub shown: Option<Keyed<Effect>>,
    /// The latest `Wait` or `Halt`.
    pub said: Option<Keyed<Effect>>,
    pub raft: Option<Raft>,
    /// Ghost state: a peer with the same cluster id and a leader has answered or dialled.
    pub has_seen_leader: bool,
}

/// What a member keeps in memory while it takes part in Raft.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Raft {
    pub ids: Ids,
    pub life: Life,
    pub founders: Vec<Member>,
    pub members: Vec<Member>,
    pub leads: bool,
    pub has_leader: bool,
    /// After resuming from an old copy: the term and index below which it votes for no log.
    pub floor: Option<(u64, u64)>,
    /// Each peer's latest boot, and the term and index that it has acknowledged.
    pub heard: BTreeMap<NodeId, (Life, (u64, u64))>,
    pub awaited: Vec<NodeId>,
}

thread_local! {
    static MEMO: RefCell<BTreeMap<u64, Keyed<Step>>> = RefCell::default();
}

fn memoised(input: impl Hash, step: impl FnOnce() -> (Startup, Vec<Effect>)) -> Keyed<Step> {
    MEMO.with_borrow_mut(|memo| {
        if memo.len() >= MEMO_MAX {
            memo.clear();
        }
        let make = || {
            let (startup, effects) = step();
            let effects = effects.into_iter().map(Keyed::by_text).collect();
            Keyed::new(Step { startup: Keyed::by_text(startup), effects })
        };
        memo.entry(key(input)).or_insert_with(make).clone()
    })
}

/// What one uninterrupted run of a process carries from effect to effect.
#[derive(Default)]
struct Turn {
    took: Duration,
    /// Stands for the round's number, which only chooses among sources.
    fetches: usize,
    fetched: Option<Store>,
    floor: Option<(u64, u64)>,
    ids: Ids,
}

impl Run {
    pub(super) fn start(&mut self, m: usize) {
        let machine = &mut self.world.machines[m];
        let (mut options, incarnation) = (machine.options.clone(), machine.incarnation);
        options.joins &= self.broken != Some(Rule::ExistingNeverFounds);
        let step = memoised((&options, incarnation), || {
            (Startup::new(options.flags(incarnation)), vec![Effect::List])
        });
        machine.process =
            Some(Process { step, shown: None, said: None, raft: None, has_seen_leader: false });
        self.exits[m] = None;
        say!(self, m, "starts");
        self.resume(m, Duration::ZERO);
    }

    /// Lets a process run, with rounds that each take `took`, until it ends or repeats itself.
    pub(super) fn resume(&mut self, m: usize, took: Duration) {
        let Some(step) = self.world.machines[m].process.as_ref().map(|it| it.step.clone()) else {
            return;
        };
        let pending = step.effects.len() - 1;
        self.drive(m, step, pending, took);
    }

    /// Passes news from Raft to the running member's decision.
    pub(super) fn tell(&mut self, m: usize, failure: Option<Failure>) {
        let log = self.world.machines[m].log().clone();
        let step = self.step(m, ("news", format!("{failure:?}"), &log), || {
            failure.map_or(Event::CaughtUp, |it| Event::Failed(it, Some(log.data())))
        });
        self.drive(m, step, 0, Duration::ZERO);
    }

    fn drive(&mut self, m: usize, mut step: Keyed<Step>, mut from: usize, took: Duration) {
        let (mut turn, mut seen) = (Turn { took, ..Turn::default() }, Vec::new());
        loop {
            self.process(m).step = step.clone();
            let (last, others) = step.effects.split_last().expect("every step has an effect");
            for effect in &others[from..] {
                self.perform(m, effect, &mut turn);
            }
            if seen.contains(&step.0) {
                return;
            }
            seen.push(step.0);
            assert!(seen.len() < 100, "a process never comes to rest: {last:?}");
            let Some(next) = self.answer(m, last, &mut turn) else { return };
            (step, from) = (next, 0);
        }
    }

    /// Calls the real `step`. `input` must determine the event.
    pub(super) fn step(
        &self,
        m: usize,
        input: impl Hash,
        event: impl FnOnce() -> Event,
    ) -> Keyed<Step> {
        let before = &self.world.machines[m].process.as_ref().expect("it runs").step.startup;
        memoised((before, self.broken, input), || {
            let (mut startup, mut event) = (Startup::clone(before), event());
            if let Some(rule) = self.broken {
                rule.distort(&mut event, before);
            }
            let effects = startup.step(event);
            (startup, effects)
        })
    }

    /// Carries out the last effect of a step. Returns the next step, unless the process ends or blocks.
    fn answer(&mut self, m: usize, effect: &Keyed<Effect>, turn: &mut Turn) -> Option<Keyed<Step>> {
        let disk = &mut self.world.machines[m].disk;
        Some(match &**effect {
            Effect::List => {
                let mut disk = disk.clone();
                disk.record.take_if(|_| self.is_earlier_release);
                let parts =
                    (disk.wal.as_ref().map(|it| it.owner), disk.store.is_some(), disk.is_full);
                let input = (
                    "list",
                    &disk.record,
                    disk.markers,
                    &disk.members,
                    parts,
                    disk.set_aside.len(),
                );
                self.step(m, input, || Event::Listed(disk.files()))
            }
            Effect::Open(identity, reading) => {
                if *reading == Reading::Together {
                    disk.reconcile();
                }
                let disk = &self.world.machines[m].disk;
                self.step(m, (effect, &disk.wal, &disk.store), || {
                    let contents = disk.contents(ids(*identity), *reading);
                    contents.map_or(Event::Failed(Failure::Other, None), Event::Opened)
                })
            }
            // Raft runs first, so that its races against the callers are explored.
            Effect::Listen if turn.ids != Ids::default() => return None,
            Effect::Survey { .. } | Effect::Listen => {
                self.survey(m, effect, turn.took, turn.fetches % 3)?
            }
            Effect::Check { start, scrubs, .. } => {
                let is_intact = |it: &Store| !it.is_damaged && it.log.index() >= *start;
                let is_kept = *scrubs && disk.store.as_ref().is_some_and(is_intact);
                self.step(m, ("check", is_kept), || {
                    Event::Checked(is_kept.then_some(RepairMethod::StateKept))
                })
            }
            Effect::Fetch(from, _) => self.fetch(m, from, turn),
            Effect::Boot(how, ClusterView { identity, .. }) => {
                turn.ids = ids(*identity);
                let boot = self.boot(m, how, turn);
                self.step(m, ("boot", boot), || Event::Booted(boot))
            }
            Effect::Halt(_) => {
                self.explain(m, effect);
                return None;
            }
            Effect::Exit(exit) => {
                self.check_exit(m, exit);
                self.world.machines[m].process = None;
                self.exits[m] = Some(exit.clone());
                return None;
            }
            effect => panic!("a step ends with {effect:?}, which yields no event"),
        })
    }

    fn fetch(&mut self, m: usize, from: &Contact, turn: &mut Turn) -> Keyed<Step> {
        let owner = ids(self.process(m).step.startup.record.identity);
        let log = self.state_at(m, url_number(&from.url), (owner.0, from.id.unwrap_or(0)));
        turn.fetched =
            log.clone().map(|log| Store { owner, log, is_installed: true, is_damaged: false });
        turn.fetches += 1;
        let snapshot = |it: &Log| Snapshot {
            history: it.history.clone(),
            boot: it.life(owner.1).map(|it| it.0),
        };
        self.step(m, ("fetch", &log), || Event::Fetched(log.as_ref().map(snapshot)))
    }

    fn perform(&mut self, m: usize, effect: &Keyed<Effect>, turn: &mut Turn) {
        match &**effect {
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
            Effect::Show(..) => self.process(m).shown = Some(effect.clone()),
            Effect::Wait(_) => self.explain(m, effect),
            Effect::Sleep(_) | Effect::Repaired(_) => {}
            Effect::Serve(ClusterView { identity, founders, members: listed }) => {
                let life = (self.world.machines[m].wal().boot, self.world.ghost.copies_used);
                let (ids, founders, members) = (ids(*identity), members(founders), members(listed));
                let raft =
                    Raft { ids, life, founders, members, floor: turn.floor, ..Raft::default() };
                let process = self.process(m);
                (process.raft, process.shown, process.said) = (Some(raft), None, None);
                process.has_seen_leader = false;
                say!(self, m, "takes part in Raft");
                self.require(Promise::ConflictLasts, !self.world.machines[m].disk.is_contradicted);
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
            let writes = disk.store.take().map(|it| it.log.writes);
            keep(disk, 1, writes);
        });
    }

    /// Imitates `Driver::boot` and `Opened::boot`.
    fn boot(&mut self, m: usize, how: &Boot, turn: &mut Turn) -> BootId {
        let owner = turn.ids;
        if *how == Boot::First {
            let forgot = self.world.ghost.has_run.contains(&owner).then_some(Forgetting::Empty);
            let fresh = Wal { owner, forgot, ..Wal::default() };
            self.write(m, "creates a WAL", |it| it.wal = it.wal.take().or(Some(fresh)));
            let empty = Store { owner, ..Store::default() };
            self.write(m, "creates a store", |it| it.store = it.store.take().or(Some(empty)));
        }
        let mut wal = self.world.machines[m].wal().clone();
        let mut boot = wal.boot;
        match how {
            Boot::First | Boot::Again => {}
            Boot::Force(former) => {
                let (former, nonce) =
                    (members(former), key((boot, m, self.world.ghost.copies_used)));
                (wal.term, wal.forgot) = (wal.term + 1, None);
                wal.log = wal.log.with_marker(wal.term, nonce, true);
                if let Some(own) = former.iter().find(|it| it.id == owner.1 && former.len() > 1) {
                    wal.log =
                        wal.log.with_members(&former, vec![Member { is_learner: false, ..*own }]);
                }
                say!(self, m, "applies the force");
                self.check_force(m, &wal);
                self.write(m, "writes that to its WAL file", |it| it.wal = Some(wal.clone()));
            }
            Boot::Resume { floor, term, disks_lost } => {
                boot.boot = (boot.disks_lost().max(*disks_lost) + 2) << 32;
                (turn.floor, wal.term) = (Some((floor.term, floor.index)), wal.term.max(*term) + 1);
                self.write(m, "resumes from its old copy", |it| it.wal = Some(wal.clone()));
            }
        }
        if boot.incarnation == 0 {
            boot.incarnation = self.world.machines[m].incarnation;
            self.world.machines[m].incarnation += 1;
            self.require(Promise::ErasingEnds, boot.incarnation % INCARNATIONS < FIRST_STARTS_MAX);
        }
        wal.boot = BootId { boot: boot.boot + 1, ..boot };
        self.write(m, "records its boot", |it| it.wal = Some(wal));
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

    pub(super) fn process(&mut self, m: usize) -> &mut Process {
        self.world.machines[m].process.as_mut().expect("the process runs")
    }
}
