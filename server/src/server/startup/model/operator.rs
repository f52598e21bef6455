//! An operator who carries out the steps of a remedy literally, and does nothing else.

use std::time::Duration;

use mettle_core::remedy::{Discards, Remedy, Step, Whose};

use super::disk::{Disk, bits};
use super::log::Writes;
use super::process::LONG;
use super::{MACHINES, Machine, Run, World, say};
use crate::server::startup::{Marker, Phase};

/// How often each process gets to run after a step, if the world keeps changing.
const ROUNDS_MAX: usize = 8;

impl Machine {
    /// Returns whether the member leads, at the URL that its cluster lists for it.
    pub(super) fn leads_in_place(&self) -> bool {
        let is_listed = |id| {
            self.roster().iter().any(|member| (member.id, member.url) == (id, self.options.url))
        };
        self.raft().is_some_and(|raft| raft.leads && is_listed(raft.ids.1))
    }

    /// Returns whether `mettled snapshot save` can read the directory, and it has not been set aside for a repair.
    fn is_intact_data_member(&self) -> bool {
        let has_keys = self.disk.store.as_ref().is_none_or(|store| !store.is_keyless);
        // A repair that crashes just before its end is repeated, although the new WAL is complete.
        let recorded = self.disk.record.as_ref().map_or(0, |record| bits(record.markers()));
        (self.disk.markers | recorded) & bits([Marker::LogDamaged]) == 0
            && self.disk.loss().is_none()
            && self.disk.record.as_ref().is_none_or(|record| record.phase != Phase::Erasing)
            && has_keys
            && !self.options.is_arbiter
    }
}

impl World {
    /// Returns the machines that the operator takes for one cluster with `m`.
    pub(super) fn team(&self, m: usize) -> Vec<usize> {
        let is_in = |own: &Machine| own.is_used() && own.meant_for == self.machines[m].meant_for;
        (0..MACHINES).filter(|n| is_in(&self.machines[*n])).collect()
    }

    /// Returns the leader that the operator's commands reach, other than `m`.
    pub(super) fn serving_peer(&self, m: usize) -> Option<usize> {
        let team = self.team(m);
        let leaders = team.into_iter().filter(|&n| n != m && self.machines[n].leads_in_place());
        let lists =
            |n: &usize| self.machines[*n].roster_urls().contains(&self.machines[m].options.url);
        leaders.max_by_key(lists)
    }

    /// Returns the intact data member with the highest revision. It must have joined, and not been removed.
    pub(super) fn newest(&self, m: usize, except: Option<usize>) -> Option<usize> {
        let is_foreign = |cluster| {
            self.machines[m].meant_for.is_none()
                && self.machines.iter().any(|other| other.meant_for == Some(cluster))
        };
        let is_usable = |n: &usize| {
            let own = &self.machines[*n];
            Some(*n) != except
                && own.is_intact_data_member()
                && own.log().index() > 0
                && !is_foreign(own.wal().owner.0)
                && !own.log().removed.contains(&own.wal().owner.1)
        };
        let revision = |n: &usize| {
            (self.machines[*n].log().writes.count_ones(), self.machines[*n].log().last())
        };
        self.team(m).into_iter().filter(is_usable).max_by_key(revision)
    }
}

impl Run {
    /// Returns `None` if a step fails.
    pub(super) fn carry_out(&mut self, m: usize, remedy: &Remedy) -> Option<()> {
        let team = self.world.team(m);
        let salvaged = team
            .iter()
            .map(|&n| self.world.machines[n].disk.copies())
            .max_by_key(|writes| writes.count_ones());
        let mut others = team.clone();
        for &step in remedy.steps {
            match step {
                Step::ForceThis | Step::ForceNewest => {
                    let forced =
                        if step == Step::ForceThis { m } else { self.world.newest(m, None)? };
                    others.retain(|n| *n != forced);
                    let wal = self.world.machines[forced].disk.wal.as_ref()?;
                    let (kept, (cluster, _)) = (wal.log.writes, wal.owner);
                    // An old copy may predate a move to another cluster, and the operator chooses the copy's.
                    for n in self.world.team(m).into_iter().filter(|_| step == Step::ForceThis) {
                        let meant_for = &mut self.world.machines[n].meant_for;
                        *meant_for = meant_for.map(|_| cluster);
                    }
                    self.discard_if(remedy.discards == Discards::NotInForced, kept);
                    self.force(forced)?;
                }
                Step::UpdateUrl => {
                    let forced = *team.iter().find(|n| !others.contains(n))?;
                    let own = &self.world.machines[forced];
                    let url = own.options.url;
                    if own.roster_urls() != [url] {
                        self.propose(forced, |members| members[0].url = url)?;
                    }
                }
                Step::MoveAway(whose) => {
                    let group = match whose {
                        Whose::This => &[m][..],
                        Whose::Others => &others,
                        Whose::All => &team,
                    };
                    for &n in group {
                        self.move_away(n, step.text().contains("--wal-dir"));
                    }
                }
                Step::Restore => {
                    self.discard_if(remedy.discards == Discards::NotInSnapshot, salvaged?);
                    self.restore_all(&team, salvaged?);
                }
                Step::AddOthers => {
                    for &n in &others {
                        self.take_step(n, Step::AddThis)?;
                        self.take_step(n, Step::StartExisting)?;
                        self.world.machines[n].serves().then_some(())?;
                    }
                }
                step => self.take_step(m, step)?,
            }
        }
        Some(())
    }

    /// Gives up all writes but the `kept` ones, if the message says so.
    fn discard_if(&mut self, is_stated: bool, kept: Writes) {
        if is_stated {
            let acknowledged = (1 << self.world.ghost.acknowledged.len()) - 1;
            self.world.ghost.discarded |= acknowledged & !kept;
        }
    }

    fn take_step(&mut self, m: usize, step: Step) -> Option<()> {
        let host = self.world.host_of(m);
        let listed = host.map(|peer| self.world.machines[peer].roster_urls());
        let own = &mut self.world.machines[m];
        let url = own.options.url;
        match step {
            Step::StartPeers => self.start_all(),
            Step::StopAll => self.stop_all(m),
            Step::StopThis => own.stop(),
            Step::MountWal => own.disk.wal = own.disk.unmounted.take(),
            Step::SaveSnapshot => own.is_intact_data_member().then_some(())?,
            Step::RemoveStamp => own.disk.is_copy = false,
            Step::EmptySetAside => own.disk.is_full = false,
            Step::AddThis if listed.as_ref()?.contains(&url) => {}
            Step::AddThis => self.add_at(host?, m, false)?,
            Step::RemoveThis => {
                self.propose(host?, |members| members.retain(|member| member.url != url))?;
            }
            Step::ReturnDirectory => {
                let home = own.disk.home?;
                let [own, other] = self.world.machines.get_disjoint_mut([m, home]).ok()?;
                own.stop();
                other.stop();
                std::mem::swap(&mut own.disk, &mut other.disk);
                self.run_until_quiet(&[home]);
            }
            _ => {
                match step {
                    Step::StartExisting => {
                        (own.options.listed, own.options.joins) = (listed?, true);
                    }
                    Step::CorrectFlags => own.options.listed = listed?,
                    Step::DropForce => own.options.forces = false,
                    Step::SetArbiter(is_arbiter) => {
                        own.options.is_arbiter = is_arbiter;
                        // The server refuses both flags together before it looks at a file.
                        own.options.forces &= !is_arbiter;
                    }
                    _ => assert_eq!(step, Step::Restart, "`carry_out` takes the other steps"),
                }
                own.stop();
                self.run_until_quiet(&[m]);
            }
        }
        Some(())
    }

    /// Runs these machines under a supervisor, with the clock advancing, until nothing changes.
    pub(super) fn run_until_quiet(&mut self, machines: &[usize]) {
        for _ in 0..ROUNDS_MAX {
            let before = self.world.clone();
            for &m in machines {
                if self.world.machines[m].process.is_none() && self.world.machines[m].exit.is_none()
                {
                    self.start(m);
                    self.settle();
                }
            }
            for m in 0..MACHINES {
                if let Some(electors) = self.world.electors(m) {
                    self.elect(m, &electors);
                    self.settle();
                }
            }
            for m in 0..MACHINES {
                if self.world.machines[m].is_starting() {
                    self.resume(m, LONG);
                    self.resume(m, Duration::ZERO);
                    self.settle();
                }
            }
            if self.world == before {
                return;
            }
        }
    }

    /// Starts every member that does not run. One that exits gets a second try.
    pub(super) fn start_all(&mut self) {
        let used: Vec<_> = (0..MACHINES).filter(|&m| self.world.machines[m].is_used()).collect();
        for _ in 0..2 {
            for machine in &mut self.world.machines {
                machine.exit = None;
            }
            self.run_until_quiet(&used);
            if self.world.machines.iter().all(|machine| machine.exit.is_none()) {
                break;
            }
        }
    }

    /// Starts a member with the flag: once without it first, if its last start had it. It must then serve alone.
    fn force(&mut self, m: usize) -> Option<()> {
        let Disk { record, markers, .. } = &self.world.machines[m].disk;
        // Only then does it matter that the last start had the flag.
        let is_set = record.as_ref().is_some_and(|record| record.is_forced)
            || markers & bits([Marker::Forced]) != 0;
        for forces in [false, true].into_iter().skip(usize::from(!is_set)) {
            let own = &mut self.world.machines[m];
            own.stop();
            own.options.forces = forces;
            say!(
                self,
                m,
                "is {} --force-new-cluster",
                if forces { "given" } else { "relieved of" }
            );
            self.run_until_quiet(&[m]);
        }
        let own = &self.world.machines[m];
        (own.serves() && own.config().len() == 1).then_some(())
    }

    /// Every machine has its WAL in a `--wal-dir`, which stays unless the message names it.
    fn move_away(&mut self, m: usize, names_wal: bool) {
        let own = &mut self.world.machines[m];
        self.world.ghost.moved_away |= own.disk.copies();
        own.disk = Disk { wal: own.disk.wal.take().filter(|_| !names_wal), ..Disk::default() };
        say!(self, m, "has its directory moved away");
    }

    fn restore_all(&mut self, team: &[usize], writes: Writes) {
        let mut listed: Vec<_> = team.iter().map(|&n| self.world.machines[n].options.url).collect();
        listed.sort_unstable();
        let has_data_member = team.iter().any(|&n| !self.world.machines[n].options.is_arbiter);
        for &n in team {
            let options = &mut self.world.machines[n].options;
            options.listed.clone_from(&listed);
            options.forces = false;
            options.is_arbiter &= has_data_member;
        }
        self.restore(team, writes);
        self.run_until_quiet(team);
    }
}
