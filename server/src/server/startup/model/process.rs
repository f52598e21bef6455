//! The model's driver: feeds the real [`Startup::step`], and carries out its effects.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::Hash;
use std::time::Duration;

use mettle_core::config::cluster_id;
use mettle_core::consensus::types::{MemberKind, NodeId};
use mettle_core::node::integrity::repair_stats::RepairMethod;
use mettle_core::peer::{BootState, PeerState};

use super::disk::Store;
use super::log::{
    Ids, Keyed, Life, Log, Member, Writes, identity, ids, key, members, records, url, url_number,
};
use super::rules::Rule;
use super::{Machine, Run, say};
use crate::server::startup::{
    ClusterView, Contact, Effect, Event, Exit, Failure, Flags, Reading, Snapshot, Startup,
};

/// Longer than every timer of startup.
pub(super) const LONG: Duration = Duration::from_mins(1);
/// Each machine has this many incarnations to itself.
pub(super) const INCARNATIONS: u64 = 100;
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
    pub is_arbiter: bool,
}

impl Options {
    pub(super) fn founders(&self) -> Vec<Member> {
        self.listed.iter().map(|&url| Member { id: url.into(), url, is_learner: false }).collect()
    }

    pub(super) fn ids(&self) -> Ids {
        (cluster_id(self.listed.iter().map(|&url| url.into()).collect()), self.url.into())
    }

    /// A restore refuses these flags.
    pub(super) fn is_lone_arbiter(&self) -> bool {
        self.is_arbiter && self.listed.len() == 1
    }

    pub(super) fn kind(&self) -> MemberKind {
        if self.is_arbiter { MemberKind::Arbiter } else { MemberKind::Data }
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
            kind: self.kind(),
            dial_period: Duration::from_millis(400),
            founding_wait: Duration::ZERO,
            founds_with_quorum: false,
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
    pub sight: Sight,
}

impl Process {
    /// Returns whether any time has passed in which a peer had to dial.
    pub(super) fn has_waited(&self) -> bool {
        !self.step.startup.peers.waited.is_zero()
    }
}

/// Ghost state: what a process with `--force-new-cluster` could know of its cluster.
#[derive(Clone, Copy, Debug, Default, Hash, PartialEq)]
pub(super) struct Sight {
    /// A peer with a leader was reachable in its latest round.
    pub has_leader: bool,
    /// The writes of the peers that were reachable then.
    pub writes: Writes,
    /// No machine was cut off in that round.
    pub is_complete: bool,
    pub has_forced: bool,
}

/// What a member keeps in memory while it takes part in Raft.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Raft {
    pub ids: Ids,
    pub life: Life,
    pub beginning: BootState,
    pub founders: Vec<Member>,
    pub members: Vec<Member>,
    pub leads: bool,
    pub has_leader: bool,
    /// After resuming from an old copy: the term and index below which it votes for no log.
    pub floor: Option<(u64, u64)>,
    pub met: BTreeMap<NodeId, PeerState>,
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
pub(super) struct Turn {
    pub took: Duration,
    /// Stands for the round's number, which only chooses among sources.
    pub fetches: usize,
    pub fetched: Option<Store>,
    pub floor: Option<(u64, u64)>,
    pub ids: Ids,
}

impl Run {
    pub(super) fn start(&mut self, m: usize) {
        let machine = &mut self.world.machines[m];
        let (mut options, incarnation) = (machine.options.clone(), machine.incarnation);
        options.joins &= self.broken != Some(Rule::ExistingNeverFounds);
        let broken = self.broken;
        let step = memoised((&options, incarnation, broken), || {
            let mut flags = options.flags(incarnation);
            broken.inspect(|rule| rule.distort_flags(&mut flags));
            (Startup::new(flags), vec![Effect::List])
        });
        let sight = Sight::default();
        machine.process = Some(Process { step, shown: None, said: None, raft: None, sight });
        machine.exit = None;
        if !options.forces {
            machine.disk.warned_of = 0;
        }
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
        let own = &mut self.world.machines[m];
        match failure {
            Some(Failure::OldCopy(_)) => own.wal_mut().forgot = None,
            // The driver exits with the error that it was given.
            Some(Failure::Removed) => {
                own.exit = Some(Keyed::by_text(Effect::Exit(Exit::Removed(0))));
            }
            _ => {}
        }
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
            if matches!(**last, Effect::Survey { .. } | Effect::Boot(..)) && seen.len() > 1 {
                self.may_pause(m);
            }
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
        let Machine { disk, options: Options { is_arbiter, .. }, .. } = &mut self.world.machines[m];
        let is_arbiter = *is_arbiter;
        Some(match &**effect {
            Effect::List => {
                let mut disk = disk.clone();
                disk.record.take_if(|_| self.is_earlier_release);
                let parts = (
                    disk.wal.as_ref().map(|it| it.owner),
                    disk.store.is_some(),
                    disk.is_full,
                    disk.is_copy,
                );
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
                    disk.reconcile(is_arbiter);
                }
                let disk = &self.world.machines[m].disk;
                self.step(m, (effect, &disk.wal, &disk.store), || {
                    let contents = disk.contents(ids(*identity), *reading, is_arbiter);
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
                let own = &mut self.world.machines[m];
                own.process = None;
                let restarts =
                    matches!(exit, Exit::Restart | Exit::Wiped(..) | Exit::Contradicted(_));
                own.exit = (!restarts).then(|| effect.clone());
                return None;
            }
            effect => panic!("a step ends with {effect:?}, which yields no event"),
        })
    }

    fn fetch(&mut self, m: usize, from: &Contact, turn: &mut Turn) -> Keyed<Step> {
        let owner = ids(self.process(m).step.startup.record.identity);
        let log = self.state_at(m, url_number(&from.url), (owner.0, from.id.unwrap_or(0)));
        let is_keyless = self.world.machines[m].options.is_arbiter;
        turn.fetched = log.clone().map(|log| Store {
            owner,
            log,
            is_installed: true,
            is_damaged: false,
            is_keyless,
        });
        turn.fetches += 1;
        let snapshot = |it: &Log| Snapshot {
            history: it.history.clone(),
            boot: it.life(owner.1).map(|it| it.0),
            was_data_member: is_keyless && it.data_members.contains(&owner.1),
        };
        self.step(m, ("fetch", &log), || Event::Fetched(log.as_ref().map(snapshot)))
    }

    fn perform(&mut self, m: usize, effect: &Keyed<Effect>, turn: &mut Turn) {
        match &**effect {
            Effect::Show(..) => self.process(m).shown = Some(effect.clone()),
            Effect::Wait(_) => self.explain(m, effect),
            Effect::Sleep(_) | Effect::Repaired(_) => {}
            Effect::Serve(ClusterView { identity, founders, members: listed }) => {
                let wal = self.world.machines[m].wal();
                let life = (wal.boot, self.world.ghost.copies_used);
                let beginning =
                    BootState { life: wal.boot, term: wal.term, last_index: wal.log.index() };
                let (ids, founders, members) = (ids(*identity), members(founders), members(listed));
                let raft = Raft {
                    ids,
                    life,
                    beginning,
                    founders,
                    members,
                    floor: turn.floor,
                    ..Raft::default()
                };
                let process = self.process(m);
                (process.raft, process.shown, process.said) = (Some(raft), None, None);
                process.sight = Sight { has_leader: false, writes: 0, ..process.sight };
                say!(self, m, "takes part in Raft");
                self.check_start(m);
            }
            effect => self.change_files(m, effect, turn),
        }
    }

    pub(super) fn process(&mut self, m: usize) -> &mut Process {
        self.world.machines[m].process.as_mut().expect("the process runs")
    }
}

impl Machine {
    /// A member can rejoin and then be refused, at every restart. Each round is a new state, so the search ends them.
    pub(super) fn keeps_being_refused(&self) -> bool {
        self.exit.is_some() && self.incarnation % INCARNATIONS >= 4
    }
}
