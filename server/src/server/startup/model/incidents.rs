//! What happens to a cluster: faults, and an operator's commands, right or wrong.

use mettle_core::identity::BootId;

use super::disk::{Disk, Forgetting, Listing, Store, Wal};
use super::log::{Keyed, Log, Member, identity, key, records};
use super::process::{LONG, Options};
use super::{MACHINES, Machine, Run, World, say};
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
    /// Of the whole volume, so the member cannot notice it.
    OldCopy,
    /// An old copy, file by file.
    FileCopy,
    /// With the next machine's directory.
    Swap,
    Force,
    /// The flag gets into a template that all members share.
    ForceAll,
    /// `--arbiter` is added or dropped.
    ChangeKind,
    Restore,
    RestoreAll,
    /// With flags that name only this machine. The other members are stopped.
    RestoreAlone,
    /// With an empty directory and flags that name only this machine.
    Found,
    Add,
    AddLearner,
    /// A cluster that does not list the machine adds it, and its directory stays as it is.
    AddAgain,
    Remove,
    Move,
    /// Another cluster adds this machine's URL.
    StrayAdd,
    /// The machine is wiped, and its URL goes to a member of a new cluster of two.
    Reuse,
    /// An earlier release runs once. It is modelled as this one without the record.
    EarlierRelease,
}

impl World {
    /// Returns the leader that an operator's command reaches: any but that of the other cluster.
    pub(super) fn leader(&self) -> Option<usize> {
        let leads =
            |own: &Machine| own.meant_for.is_none() && own.raft().is_some_and(|raft| raft.leads);
        self.machines.iter().position(leads)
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
            Incident::Restore | Incident::RestoreAll
                if self.world.machines[m].options.is_lone_arbiter() =>
            {
                None
            }
            Incident::Reuse => self.reuse(m),
            Incident::AddAgain => {
                let leader = &self.world.machines[self.world.leader()?];
                let own = &self.world.machines[m];
                (own.meant_for.is_none() && !leader.roster_urls().contains(&own.options.url))
                    .then_some(())?;
                self.world.machines[m].stop();
                self.add(m, false)
            }
            Incident::RestoreAlone => {
                self.world.machines[m].meant_for.is_none().then_some(())?;
                self.stop_all(m);
                let own = &mut self.world.machines[m];
                own.options.listed = vec![own.options.url];
                own.options.is_arbiter = false;
                let writes = own.disk.copies();
                self.restore(&[m], writes);
                Some(())
            }
            Incident::StopAll | Incident::RestoreAll | Incident::ForceAll if m > 0 => None,
            Incident::StopAll => {
                self.stop_all(m);
                Some(())
            }
            Incident::ForceAll => {
                for n in self.world.team(m) {
                    self.tamper(n, Incident::Force);
                }
                Some(())
            }
            Incident::RestoreAll => {
                let listed = self.world.machines[m].options.listed.clone();
                let all =
                    (0..MACHINES).filter(|&n| self.world.machines[n].options.listed == listed);
                self.restore(&all.collect::<Vec<_>>(), 0);
                Some(())
            }
            Incident::Restore => {
                self.restore(&[m], 0);
                Some(())
            }
            Incident::CutOff => {
                say!(self, m, "is cut off");
                (!std::mem::replace(&mut self.world.machines[m].is_cut_off, true)).then_some(())
            }
            Incident::FindDamagedWal | Incident::FindDamagedState => {
                self.find_damage(m, incident == Incident::FindDamagedWal)
            }
            Incident::EarlierRelease => {
                self.run_earlier_release(m);
                Some(())
            }
            _ => self.tamper(m, incident),
        }
    }

    fn find_damage(&mut self, m: usize, is_wal: bool) -> Option<()> {
        self.world.machines[m].raft()?;
        let disk = &mut self.world.machines[m].disk;
        let failure = if is_wal {
            disk.wal.as_mut()?.is_damaged = true;
            Failure::WalDamaged
        } else {
            disk.store.as_mut()?.is_damaged = true;
            Failure::State(StateFault::Damaged)
        };
        say!(self, m, "finds its {} damaged", if is_wal { "WAL" } else { "store" });
        self.tell(m, Some(failure));
        Some(())
    }

    fn run_earlier_release(&mut self, m: usize) {
        say!(self, m, "is rolled back to an earlier release");
        self.is_earlier_release = true;
        self.pauses = None;
        self.start(m);
        self.resume(m, LONG);
        self.settle();
        self.is_earlier_release = false;
        self.world.machines[m].stop();
        say!(self, m, "is stopped and upgraded");
    }

    fn tamper(&mut self, m: usize, incident: Incident) -> Option<()> {
        let (own, later) = self.world.machines[m..].split_first_mut()?;
        let was_running = own.process.is_some();
        own.stop();
        let what = match incident {
            Incident::Stop => was_running.then_some("is stopped")?,
            Incident::Wipe => {
                (std::mem::take(&mut own.disk) != Disk::default()).then_some("is wiped")?
            }
            Incident::LoseWal => {
                own.disk.unmounted = Some(own.disk.wal.take()?);
                "loses its WAL"
            }
            Incident::LoseState => own.disk.store.take().and(Some("loses its store"))?,
            Incident::DamageWal => {
                own.disk.wal.as_mut()?.is_damaged = true;
                "is stopped, and its WAL is damaged"
            }
            Incident::DamageState => {
                own.disk.store.as_mut()?.is_damaged = true;
                "is stopped, and its store is damaged"
            }
            Incident::OldCopy | Incident::FileCopy => {
                own.disk = Disk::clone(own.backup.as_ref()?);
                own.disk.is_copy = incident == Incident::FileCopy;
                own.disk.wal.as_mut()?.forgot =
                    Some(if own.disk.is_copy { Forgetting::FileCopy } else { Forgetting::OldCopy });
                self.world.ghost.copies_used += 1;
                "gets an old copy of its directory"
            }
            Incident::Swap => {
                let other = later
                    .first_mut()
                    .filter(|next| next.is_used() && next.meant_for == own.meant_for)?;
                other.stop();
                own.disk.home.get_or_insert(m);
                other.disk.home.get_or_insert(m + 1);
                std::mem::swap(&mut own.disk, &mut other.disk);
                "swaps directories with the next machine"
            }
            // The flags exclude each other.
            Incident::Force if own.options.is_arbiter => return None,
            Incident::ChangeKind if own.options.forces => return None,
            Incident::ChangeKind => {
                own.options.is_arbiter ^= true;
                if own.options.is_arbiter {
                    "is stopped and given --arbiter"
                } else {
                    "is stopped and loses --arbiter"
                }
            }
            Incident::Force => {
                own.options.forces = true;
                "is stopped and given --force-new-cluster"
            }
            Incident::Found => {
                own.meant_for.is_none().then_some(())?;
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

    pub(super) fn stop_all(&mut self, m: usize) {
        for n in self.world.team(m) {
            self.world.machines[n].stop();
        }
        self.note(|| "All members are stopped".to_owned());
    }

    /// Restores a snapshot with these writes, under the ids in the flags.
    pub(super) fn restore(&mut self, group: &[usize], writes: u8) {
        self.world.ghost.restores += 1;
        for &m in group {
            self.restore_one(m, writes);
        }
    }

    fn restore_one(&mut self, m: usize, writes: u8) {
        let own = &mut self.world.machines[m];
        let (owner, founders) = (own.options.ids(), own.options.founders());
        let origin = 1 + u64::from(self.world.ghost.restores);
        let log = Log::default().with(|it| {
            (it.writes, it.history.last.term, it.history.lineage.origin) = (writes, 1, origin);
            it.latest_write = u64::from(writes != 0);
        });
        let record = Record::new(identity(owner), records(&founders), Phase::Active);
        let boot = BootId { incarnation: own.incarnation, boot: 1 };
        self.world.ghost.moved_away |= own.disk.copies();
        own.stop();
        own.incarnation += 1;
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
            store: Some(Store {
                owner,
                log: log.clone(),
                is_installed: true,
                is_damaged: false,
                is_keyless: own.options.is_arbiter,
            }),
            ..Disk::default()
        };
        say!(self, m, "is restored from a snapshot");
        self.choose(owner.0, &log);
    }

    pub(super) fn propose(
        &mut self,
        leader: usize,
        change: impl FnOnce(&mut Vec<Member>),
    ) -> Option<()> {
        let own = &self.world.machines[leader];
        let mut members = own.config().to_vec();
        change(&mut members);
        let is_arbiter = |member: &Member| {
            self.world
                .machines
                .iter()
                .any(|own| own.options.url == member.url && own.options.is_arbiter)
        };
        members.iter().any(|member| !member.is_learner && !is_arbiter(member)).then_some(())?;
        let log = own.log().with_members(own.config(), members);
        self.commit(leader, &log);
        Some(())
    }

    /// Adds a machine's URL, and gives it the flags that `member add` prints.
    pub(super) fn add(&mut self, m: usize, is_learner: bool) -> Option<()> {
        let leader = self.world.leader()?;
        let members = self.world.machines[leader].config();
        let peers = members.iter().filter(|member| member.is_learner == is_learner).count();
        (peers < if is_learner { 1 } else { 3 }).then_some(())?;
        self.add_at(leader, m, is_learner)?;
        self.world.machines[m].options.listed = self.world.machines[leader].roster_urls();
        self.world.machines[m].options.joins = true;
        Some(())
    }

    pub(super) fn add_at(&mut self, leader: usize, m: usize, is_learner: bool) -> Option<()> {
        let url = self.world.machines[m].options.url;
        // A real id is random, so it differs from all in earlier histories.
        let id =
            10 * key(self.world.machines[leader].log()).rem_euclid(1 << 20) + 10 + u64::from(url);
        say!(self, m, "is added as a {}", if is_learner { "learner" } else { "voter" });
        self.propose(leader, |members| members.push(Member { id, url, is_learner }))
    }

    fn change_member(&mut self, m: usize, moves: bool) -> Option<()> {
        self.world.machines[m].meant_for.is_none().then_some(())?;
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
        own.stop();
        own.options.url = NEW_URL;
        say!(self, m, "is given a new URL");
        Some(())
    }

    fn add_to_other_cluster(&mut self, m: usize) -> Option<()> {
        let spare = Some(&mut self.world.machines[SPARE]).filter(|it| !it.is_used())?;
        spare.options.listed = vec![spare.options.url];
        spare.meant_for = Some(spare.options.ids().0);
        // Only the machines under test crash.
        let (crashes, story) = (self.crashes.take(), self.story.take());
        self.pauses = None;
        self.start(SPARE);
        self.elect(SPARE, &[SPARE]);
        (self.crashes, self.story) = (crashes, story);
        let url = self.world.machines[m].options.url;
        say!(self, SPARE, "runs another cluster, and adds the URL of m{} by mistake", m + 1);
        self.propose(SPARE, |it| it.push(Member { id: 9, url, is_learner: true }))
    }

    fn reuse(&mut self, m: usize) -> Option<()> {
        (!self.world.machines[SPARE].is_used()).then_some(())?;
        let mut listed = [m, SPARE].map(|n| self.world.machines[n].options.url).to_vec();
        listed.sort_unstable();
        for n in [m, SPARE] {
            let own = &mut self.world.machines[n];
            own.stop();
            own.disk = Disk::default();
            own.backup = None;
            own.options =
                Options { url: own.options.url, listed: listed.clone(), ..Options::default() };
            own.meant_for = Some(own.options.ids().0);
        }
        say!(self, m, "is wiped, and its flags now name a new cluster with m{}", SPARE + 1);
        Some(())
    }

    pub(super) fn acknowledge(&mut self, m: usize) {
        let (group, number) = (self.world.group(m), self.world.ghost.acknowledged.len());
        say!(self, m, "acknowledges write {}", number + 1);
        self.check_leader(m, &group);
        let own = &self.world.machines[m];
        let log = own.log().with(|next| {
            next.writes |= 1 << number;
            next.latest_write = next.index();
        });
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
