//! The disks as the rest of the simulator sees them: a handle that knows the time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::{DiskConfig, DiskEffect, DiskFault, FileClass, PowerLoss, PowerLossEffect, Volume};
use crate::clock::Now;
use crate::member::Member;
use crate::stream::{FaultId, Streams};
use crate::trace::Trace;

/// A handle to the disks of all members; clones are handles to the same ones.
#[derive(Clone, Debug)]
pub struct DiskHandle {
    streams: Streams,
    config: DiskConfig,
    trace: Trace,
    now: Now,
    volumes: Arc<Mutex<BTreeMap<Member, Arc<Mutex<Volume>>>>>,
}

impl DiskHandle {
    /// Empty disks.
    pub fn new(streams: Streams, config: DiskConfig, now: Now, trace: Trace) -> DiskHandle {
        DiskHandle { streams, config, trace, now, volumes: Arc::default() }
    }

    /// Where it reads the time.
    #[cfg(madsim)]
    pub(super) fn now(&self) -> Now {
        self.now.clone()
    }

    /// A member's disk.
    pub fn volume(&self, member: Member) -> Arc<Mutex<Volume>> {
        let mut volumes = self.volumes.lock().expect("no one panics while holding the disks");
        let volume = volumes.entry(member).or_insert_with(|| {
            let (config, trace) = (self.config, self.trace.clone());
            Arc::new(Mutex::new(Volume::new(member, self.streams, config, trace)))
        });
        Arc::clone(volume)
    }

    /// Works on a member's disk, at this moment, and wakes whoever is concerned.
    pub fn with<T>(&self, member: Member, work: impl FnOnce(&mut Volume, u64) -> T) -> T {
        with(&self.volume(member), &self.now, work)
    }

    /// Works on a member's disk where that is no step of the disk: what comes with every record and every
    /// fact is not worth a look at the invariants.
    fn beside<T>(&self, member: Member, work: impl FnOnce(&mut Volume) -> T) -> T {
        work(&mut self.volume(member).lock().expect("no one panics while holding a disk"))
    }

    /// The member's storage job reads so many records.
    pub fn work(&self, member: Member, records: u64) {
        self.beside(member, |volume| volume.work(records));
    }

    /// A process of this member may use its disk; answers its incarnation.
    pub fn boot(&self, member: Member) -> u64 {
        self.with(member, Volume::boot)
    }

    /// Whether a process of this member may use its disk.
    pub fn is_running(&self, member: Member) -> bool {
        self.beside(member, |volume| volume.is_running())
    }

    /// Whether a power loss at this moment could lose bytes or names of this member.
    pub fn has_unsynced(&self, member: Member) -> bool {
        self.with(member, Volume::has_unsynced)
    }

    /// Whether a power loss at this moment could undo a change of one of this member's directories.
    pub fn has_unsynced_names(&self, member: Member) -> bool {
        self.with(member, |volume, now_ns| {
            volume.settle(now_ns);
            !volume.unsynced_names.is_empty()
        })
    }

    /// Whether a power loss at this moment could lose what this member's log is said to hold.
    pub fn has_lied(&self, member: Member) -> bool {
        self.with(member, Volume::has_lied)
    }

    /// The process dies; the page cache stays.
    pub fn kill(&self, member: Member) {
        self.with(member, Volume::kill);
    }

    /// The machine loses power.
    pub fn power_loss(&self, member: Member, id: FaultId, policy: PowerLoss) -> PowerLossEffect {
        self.with(member, |volume, now_ns| volume.power_loss(now_ns, id, policy))
    }

    /// What the power losses of a fault did so far, on all disks.
    pub fn power_losses(&self, id: FaultId) -> Vec<PowerLossEffect> {
        let of = |volume: &mut Volume| -> Vec<PowerLossEffect> {
            let own = volume.power_losses.iter().filter(|(fault, _)| *fault == id);
            own.map(|(_, effect)| *effect).collect()
        };
        self.members()
            .into_iter()
            .flat_map(|member| self.with(member, |volume, _| of(volume)))
            .collect()
    }

    /// Puts a fault on a member's disk.
    pub fn inject(&self, id: FaultId, member: Member, fault: DiskFault) {
        self.with(member, |volume, now_ns| volume.inject(now_ns, id, fault));
    }

    /// Flips a bit in each of `count` sectors of the files of a class.
    pub fn rot(&self, id: FaultId, member: Member, class: FileClass, count: u64) {
        self.with(member, |volume, now_ns| volume.rot(now_ns, id, class, count));
    }

    /// Makes `count` sectors of the files of a class unreadable.
    pub fn break_sectors(&self, id: FaultId, member: Member, class: FileClass, count: u64) {
        self.with(member, |volume, now_ns| volume.break_sectors(now_ns, id, class, count));
    }

    /// Takes every fault of this id off every disk.
    pub fn heal(&self, id: FaultId) {
        for member in self.members() {
            self.with(member, |volume, now_ns| volume.heal(now_ns, id));
        }
    }

    /// What came of a fault so far, on all disks together.
    pub fn effect(&self, id: FaultId) -> DiskEffect {
        let effects = self.members().into_iter();
        effects.fold(DiskEffect::default(), |sum, member| {
            sum.plus(self.with(member, |volume, _| volume.effect(id)))
        })
    }

    /// Bytes of all files of a member together.
    pub fn used_bytes(&self, member: Member) -> u64 {
        self.with(member, |volume, _| volume.used_bytes())
    }

    /// What came of a fault so far on one member's disk.
    pub fn effect_on(&self, member: Member, id: FaultId) -> DiskEffect {
        self.with(member, |volume, _| volume.effect(id))
    }

    /// Whether sectors that a fault has damaged stand on a member's disk.
    pub fn is_damaged(&self, member: Member, id: FaultId) -> bool {
        self.with(member, |volume, _| volume.is_damaged(id))
    }

    /// Whether a fault's damaged sectors or unsynced changes remain on a member's disk.
    pub fn has_traces_of(&self, member: Member, id: FaultId) -> bool {
        self.with(member, |volume, now_ns| volume.has_traces_of(now_ns, id))
    }

    /// A member's disk is empty. Only while its process is dead.
    pub fn wipe(&self, id: FaultId, member: Member) {
        self.replace(id, member, Volume::wipe);
    }

    /// Frees what a disk holds that nobody will use again. Only while its process is dead.
    pub fn discard(&self, member: Member) {
        self.with(member, Volume::wipe);
    }

    /// The files of a class are gone from a member's disk. Only while its process is dead.
    pub fn lose(&self, id: FaultId, member: Member, class: FileClass) {
        self.replace(id, member, |volume, now_ns| volume.lose(now_ns, class));
    }

    /// Changes what a disk holds; it counts for the fault if the disk then holds something else.
    fn replace(&self, id: FaultId, member: Member, work: impl FnOnce(&mut Volume, u64)) {
        self.with(member, |volume, now_ns| {
            let before = volume.written_out(now_ns);
            work(volume, now_ns);
            if volume.written_out(now_ns) != before {
                volume.replaced(id);
            }
        });
    }

    /// Two members' disks are exchanged. Only while both processes are dead.
    pub fn swap(&self, id: FaultId, a: Member, b: Member) {
        let (first, second) = (self.volume(a), self.volume(b));
        if a != b {
            let now_ns = self.now.ns();
            let mut first = first.lock().expect("no one panics while holding a disk");
            let mut second = second.lock().expect("no one panics while holding a disk");
            first.swap_contents(now_ns, &mut second);
            first.replaced(id);
            second.replaced(id);
        }
    }

    /// What is durable on a member's disk now, to go back to with [`DiskHandle::roll_back`].
    pub fn image(&self, member: Member) -> super::Image {
        self.with(member, Volume::image)
    }

    /// What `cp -a` would read from a member's disk now, unsynced writes included.
    pub fn copy(&self, member: Member) -> super::Image {
        self.with(member, Volume::written_out)
    }

    /// A member's disk is what it once was. Only while its process is dead.
    pub fn roll_back(&self, id: FaultId, member: Member, image: &super::Image) {
        self.replace(id, member, |volume, now_ns| volume.roll_back(now_ns, image));
    }

    fn members(&self) -> Vec<Member> {
        let volumes = self.volumes.lock().expect("no one panics while holding the disks");
        volumes.keys().copied().collect()
    }
}

/// Works on a disk, at this moment, and wakes whoever is concerned.
pub(super) fn with<T>(
    volume: &Mutex<Volume>,
    now: &Now,
    work: impl FnOnce(&mut Volume, u64) -> T,
) -> T {
    let now_ns = now.ns();
    let mut volume = volume.lock().expect("no one panics while holding a disk");
    let answer = work(&mut volume, now_ns);
    volume.end_step();
    let wakes = volume.take_wakes();
    drop(volume);
    wakes.into_iter().for_each(std::task::Waker::wake);
    answer
}
