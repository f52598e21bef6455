//! What happens to a cluster: faults, and an operator's commands, right or wrong.

use mettle_core::identity::BootId;

use super::disk::{Disk, Forgetting, Listing, Store, Wal};
use super::log::{Keyed, Log, Member, identity, records, voters};
use super::process::{LONG, Options};
use super::{MACHINES, Run, World, say};
use crate::server::startup::{Failure, Phase, Record, StateFault};

/// The machine that no cluster uses at first.
const SPARE: usize = MACHINES - 1;
/// The URL to which a member moves.
const NEW_URL: u8 = 5;

/// Something that happens to one machine. Any change to its files or flags stops its process first.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Incident {
    Stop,
    StopAll,
    CutOff,
    Wipe,
    LoseWal,
    DamageWal,
    LoseState,
    DamageState,
    /// The running member finds the damage itself.
    FindDamagedWal,
    FindDamagedState,
    OldCopy,
    /// With the next machine's directory.
    Swap,
    Force,
    Restore,
    RestoreAll,
    /// With an empty directory and flags that name only this machine.
    Found,
    Add,
    AddLearner,
    Remove,
    Move,
    /// Another cluster adds this machine's URL.
    StrayAdd,
    /// An earlier release runs once. It is modelled as this one without the record.
    EarlierRelease,
}

impl World {
    /// Returns the leader that an operator's command reaches: any but that of the other cluster.
    pub(super) fn leader(&self) -> Option<usize> {
        (0..SPARE).find(|&m| self.machines[m].raft().is_some_and(|it| it.leads))
    }
}

impl Run {
    /// Returns `None` if the incident cannot happen here.
    pub(super) fn suffer(&mut self, m: usize, incident: Incident) -> Option<()> {
        let is_first_unused = self.world.machines.iter().position(|it| !it.is_used()) == Some(m);
        match incident {
            Incident::Add | Incident::AddLearner if is_first_unused => {
                self.add(m, incident == Incident::AddLearner)
            }
            _ if !self.world.machines[m].is_used() => None,
            Incident::Add | Incident::AddLearner => None,
            Incident::Remove | Incident::Move => self.change_member(m, incident == Incident::Move),
            Incident::StrayAdd => self.add_to_other_cluster(m),
            Incident::StopAll | Incident::RestoreAll if m > 0 => None,
            Incident::StopAll => {
                self.stop_all();
                Some(())
            }
            Incident::RestoreAll => {
                let listed = self.world.machines[m].options.listed.clone();
                let all =
                    (0..MACHINES).filter(|&n| self.world.machines[n].options.listed == listed);
                all.collect::<Vec<_>>().into_iter().try_for_each(|n| self.restore(n, 0))
            }
            Incident::Restore => self.restore(m, 0),
            Incident::CutOff => {
                say!(self, m, "is cut off");
                (!std::mem::replace(&mut self.world.machines[m].is_cut_off, true)).then_some(())
            }
            Incident::FindDamagedWal | Incident::FindDamagedState => {
                self.world.machines[m].raft()?;
                let is_wal = incident == Incident::FindDamagedWal;
                let disk = &mut self.world.machines[m].disk;
                *if is_wal {
                    &mut disk.wal.as_mut()?.is_damaged
                } else {
                    &mut disk.store.as_mut()?.is_damaged
                } = true;
                say!(self, m, "finds its {} damaged", if is_wal { "WAL" } else { "store" });
                self.tell(
                    m,
                    Some(if is_wal {
                        Failure::WalDamaged
                    } else {
                        Failure::State(StateFault::Damaged)
                    }),
                );
                Some(())
            }
            Incident::EarlierRelease => {
                say!(self, m, "is rolled back to an earlier release");
                self.is_earlier_release = true;
                self.start(m);
                self.resume(m, LONG);
                self.settle();
                self.is_earlier_release = false;
                self.world.machines[m].process = None;
                say!(self, m, "is stopped and upgraded");
                Some(())
            }
            _ => self.tamper(m, incident),
        }
    }

    fn tamper(&mut self, m: usize, incident: Incident) -> Option<()> {
        let (own, later) = self.world.machines[m..].split_first_mut()?;
        let was_running = own.process.take().is_some();
        let what = match incident {
            Incident::Stop => was_running.then_some("is stopped")?,
            Incident::Wipe => {
                (std::mem::take(&mut own.disk) != Disk::default()).then_some("is wiped")?
            }
            Incident::LoseWal => own.disk.wal.take().and(Some("loses its WAL"))?,
            Incident::LoseState => own.disk.store.take().and(Some("loses its store"))?,
            Incident::DamageWal => {
                own.disk.wal.as_mut()?.is_damaged = true;
                "is stopped, and its WAL is damaged"
            }
            Incident::DamageState => {
                own.disk.store.as_mut()?.is_damaged = true;
                "is stopped, and its store is damaged"
            }
            Incident::OldCopy => {
                own.disk = Disk::clone(own.backup.as_ref()?);
                own.disk.wal.as_mut()?.forgot = Some(Forgetting::OldCopy);
                self.world.ghost.copies_used += 1;
                "gets an old copy of its directory"
            }
            Incident::Swap => {
                let other = later.first_mut().filter(|it| it.is_used())?;
                other.process = None;
                std::mem::swap(&mut own.disk, &mut other.disk);
                "swaps directories with the next machine"
            }
            Incident::Force => {
                own.options.forces = true;
                "is stopped and given --force-new-cluster"
            }
            Incident::Found => {
                let url = own.options.url;
                let options = Options { url, listed: vec![url], ..Options::default() };
                own.disk = Disk::default();
                (std::mem::replace(&mut own.options, options) != own.options)
                    .then_some("is wiped, and its flags now name only itself")?
            }
            _ => unreachable!("`suffer` handles {incident:?}"),
        };
        say!(self, m, "{what}");
        Some(())
    }

    pub(super) fn stop_all(&mut self) {
        for machine in &mut self.world.machines {
            machine.process = None;
        }
        self.note(|| "All members are stopped".to_owned());
    }

    /// Restores a snapshot with these writes, under the ids in the flags.
    pub(super) fn restore(&mut self, m: usize, writes: u8) -> Option<()> {
        let own = &mut self.world.machines[m];
        let (owner, founders) = (own.options.ids(), own.options.founders());
        (founders.len() < MACHINES).then_some(())?;
        let log = Log::default().with(|it| {
            (it.writes, it.history.last.term, it.history.lineage.origin) =
                (writes, 1, 2 + u64::from(self.world.left.incidents));
        });
        let record = Record::new(identity(owner), records(&founders), Phase::Active);
        let boot = BootId { incarnation: own.incarnation, boot: 1 };
        self.world.ghost.moved_away |= own.disk.copies();
        (own.process, own.incarnation) = (None, own.incarnation + 1);
        own.disk = Disk {
            record: Some(Keyed::by_text(record)),
            members: Some(Keyed::new(Listing { ids: owner, members: founders.clone(), founders })),
            wal: Some(Wal {
                owner,
                boot,
                term: 1,
                start: log.clone(),
                log: log.clone(),
                ..Wal::default()
            }),
            store: Some(Store { owner, log: log.clone(), is_installed: true, is_damaged: false }),
            ..Disk::default()
        };
        say!(self, m, "is restored from a snapshot");
        self.choose(owner.0, &log);
        Some(())
    }

    fn propose(&mut self, leader: usize, change: impl FnOnce(&mut Vec<Member>)) -> Option<()> {
        let own = &self.world.machines[leader];
        let mut members = own.config().to_vec();
        change(&mut members);
        let learners = members.iter().filter(|it| it.is_learner).count();
        ((1..=3).contains(&voters(&members).count()) && learners <= 1).then_some(())?;
        let log = own.log().with_members(own.config(), members);
        self.commit(leader, &log);
        Some(())
    }

    /// Adds a machine's URL, and gives it the flags that `member add` prints.
    pub(super) fn add(&mut self, m: usize, is_learner: bool) -> Option<()> {
        let (leader, url) = (self.world.leader()?, self.world.machines[m].options.url);
        let id = 10 * self.world.machines[leader].log().index() + u64::from(url);
        self.propose(leader, |it| it.push(Member { id, url, is_learner }))?;
        let mut listed: Vec<_> =
            self.world.machines[leader].roster().iter().map(|it| it.url).collect();
        listed.sort_unstable();
        self.world.machines[m].options = Options { url, listed, joins: true, forces: false };
        say!(self, m, "is added as a {}", if is_learner { "learner" } else { "voter" });
        Some(())
    }

    fn change_member(&mut self, m: usize, moves: bool) -> Option<()> {
        let (leader, url) = (self.world.leader()?, self.world.machines[m].options.url);
        let at = self.world.machines[leader].config().iter().position(|it| it.url == url)?;
        if !moves {
            say!(self, m, "is removed");
            return self.propose(leader, |it| _ = it.remove(at));
        }
        self.world.machines.iter().all(|it| it.options.url != NEW_URL).then_some(())?;
        self.propose(leader, |it| it[at].url = NEW_URL)?;
        let own = &mut self.world.machines[m];
        own.options.listed.retain(|it| *it != url);
        own.options.listed.push(NEW_URL);
        (own.process, own.options.url) = (None, NEW_URL);
        say!(self, m, "is given a new URL");
        Some(())
    }

    fn add_to_other_cluster(&mut self, m: usize) -> Option<()> {
        let spare = Some(&mut self.world.machines[SPARE]).filter(|it| !it.is_used())?;
        spare.options.listed = vec![spare.options.url];
        // Only the machines under test crash.
        let (crashes, story) = (self.crashes.take(), self.story.take());
        self.start(SPARE);
        self.elect(SPARE, &[SPARE]);
        (self.crashes, self.story) = (crashes, story);
        let url = self.world.machines[m].options.url;
        say!(self, SPARE, "runs another cluster, and adds the URL of m{} by mistake", m + 1);
        self.propose(SPARE, |it| it.push(Member { id: 9, url, is_learner: true }))
    }

    pub(super) fn acknowledge(&mut self, m: usize) {
        let (group, number) = (self.world.group(m), self.world.ghost.acknowledged.len());
        say!(self, m, "acknowledges write {}", number + 1);
        self.check_leader(m, &group);
        let own = &self.world.machines[m];
        let log = own.log().with(|it| it.writes |= 1 << number);
        self.world.ghost.acknowledged.push(own.wal().owner.0);
        self.commit(m, &log);
        // Any other member that still leads is a later leader too.
        for n in (0..MACHINES).filter(|n| *n != m) {
            if self.world.machines[n].raft().is_some_and(|it| it.leads) {
                self.check_leader(n, &self.world.group(n));
            }
        }
    }
}
