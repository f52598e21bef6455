//! The simulator's handle to all members' disks. It supplies the current time to each call.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::{
    DiskConfig, DiskEffect, DiskFault, FileClass, PowerLoss, PowerLossEffect, Profile, Volume,
    Writeback,
};
use crate::clock::Now;
use crate::member::Member;
use crate::stream::{FaultId, Streams};
use crate::trace::Trace;

/// A handle to the disks of all members. Clones share the same disks.
#[derive(Clone, Debug)]
pub struct DiskHandle {
    streams: Streams,
    config: DiskConfig,
    trace: Trace,
    now: Now,
    is_for_linux: bool,
    profile: Profile,
    classify: fn(&str) -> FileClass,
    set_aside: Option<&'static str>,
    writeback: Arc<Mutex<Writeback>>,
    volumes: Arc<Mutex<BTreeMap<Member, Arc<Mutex<Volume>>>>>,
}

impl DiskHandle {
    /// Creates empty disks.
    pub fn new(streams: Streams, config: DiskConfig, now: Now, trace: Trace) -> DiskHandle {
        DiskHandle {
            streams,
            config,
            trace,
            now,
            is_for_linux: false,
            profile: Profile::Posix,
            classify: FileClass::of,
            set_aside: None,
            writeback: Arc::new(Mutex::new(Writeback::Sectors(super::SECTOR))),
            volumes: Arc::default(),
        }
    }

    /// Makes a new handle create its disks with [`Volume::for_linux`].
    #[must_use]
    pub fn for_linux(self) -> DiskHandle {
        DiskHandle { is_for_linux: true, ..self }
    }

    /// Like [`DiskHandle::for_linux`], with a profile and the system's own file classes. `classify` gets a path that is
    /// relative to the mount point; that of a directory may end in a slash.
    #[must_use]
    pub fn with_file_system(self, profile: Profile, classify: fn(&str) -> FileClass) -> DiskHandle {
        DiskHandle { profile, classify, ..self.for_linux() }
    }

    /// Names the directory, if any, to which the system moves files that it never reads again. On the disks of a new
    /// handle, no fault damages the files in it, and earlier damage to them counts as repaired.
    #[must_use]
    pub fn with_set_aside(self, directory: Option<&'static str>) -> DiskHandle {
        DiskHandle { set_aside: directory, ..self }
    }

    /// Chooses how the disks behave after a failed sync.
    pub fn set_writeback(&self, writeback: Writeback) {
        *self.writeback.lock().expect("writeback mutex poisoned") = writeback;
        for member in self.members() {
            self.beside(member, |volume| volume.writeback = writeback);
        }
    }

    /// Returns the source of simulated time.
    #[cfg(madsim)]
    pub(super) fn now(&self) -> Now {
        self.now.clone()
    }

    /// Returns the disk of `member`, creating it on first use.
    pub fn volume(&self, member: Member) -> Arc<Mutex<Volume>> {
        let mut volumes = self.volumes.lock().expect("disk table mutex poisoned");
        let volume = volumes.entry(member).or_insert_with(|| {
            let (config, trace) = (self.config, self.trace.clone());
            let mut volume = Volume::new(member, self.streams, config, trace);
            (volume.profile, volume.classify) = (self.profile, self.classify);
            volume.set_aside = self.set_aside;
            volume.writeback = *self.writeback.lock().expect("writeback mutex poisoned");
            Arc::new(Mutex::new(if self.is_for_linux { volume.for_linux() } else { volume }))
        });
        Arc::clone(volume)
    }

    /// Runs `work` on the disk of `member` at the current time, then wakes the tasks that it unblocked.
    pub fn with<T>(&self, member: Member, work: impl FnOnce(&mut Volume, u64) -> T) -> T {
        with(&self.volume(member), &self.now, work)
    }

    /// Runs `work` on the disk of `member` without checking invariants, which is too costly for frequent calls.
    fn beside<T>(&self, member: Member, work: impl FnOnce(&mut Volume) -> T) -> T {
        work(&mut self.volume(member).lock().expect("disk mutex poisoned"))
    }

    /// Charges the member's current storage job the CPU time for reading `records` records.
    pub fn work(&self, member: Member, records: u64) {
        self.beside(member, |volume| volume.work(records));
    }

    /// Attaches a new process of `member` to its disk and returns the process's incarnation.
    pub fn boot(&self, member: Member) -> u64 {
        self.with(member, Volume::boot)
    }

    /// Returns whether `member` has a running process.
    pub fn is_running(&self, member: Member) -> bool {
        self.beside(member, |volume| volume.is_running())
    }

    /// Returns whether a power loss now could lose file data or directory changes of `member`.
    pub fn has_unsynced(&self, member: Member) -> bool {
        self.with(member, Volume::has_unsynced)
    }

    /// Returns whether a power loss now could undo a directory change of `member`.
    pub fn has_unsynced_names(&self, member: Member) -> bool {
        self.with(member, |volume, now_ns| {
            volume.settle(now_ns);
            !volume.unsynced_names.is_empty()
        })
    }

    /// Returns whether a power loss now could lose WAL bytes of `member` that an ignored sync reported as durable.
    pub fn has_lied(&self, member: Member) -> bool {
        self.with(member, Volume::has_lied)
    }

    /// Kills the member's process. The page cache survives.
    pub fn kill(&self, member: Member) {
        self.with(member, Volume::kill);
    }

    /// Simulates a power loss on the member's machine.
    pub fn power_loss(&self, member: Member, id: FaultId, policy: PowerLoss) -> PowerLossEffect {
        self.with(member, |volume, now_ns| volume.power_loss(now_ns, id, policy))
    }

    /// Returns the effect of each power loss caused by fault `id` so far, on all disks.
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

    /// Returns what the latest power loss of `member` took. Only a disk for Linux records that.
    pub fn last_loss(&self, member: Member) -> super::LossReport {
        self.beside(member, |volume| volume.last_loss.clone())
    }

    /// Injects `fault` into the disk of `member`.
    pub fn inject(&self, id: FaultId, member: Member, fault: DiskFault) {
        self.with(member, |volume, now_ns| volume.inject(now_ns, id, fault));
    }

    /// Flips one bit in each of `count` sectors of the files in `class`.
    pub fn rot(&self, id: FaultId, member: Member, class: FileClass, count: u64) {
        self.with(member, |volume, now_ns| volume.rot(now_ns, id, class, count));
    }

    /// Makes `count` sectors of the files in `class` unreadable.
    pub fn break_sectors(&self, id: FaultId, member: Member, class: FileClass, count: u64) {
        self.with(member, |volume, now_ns| volume.break_sectors(now_ns, id, class, count));
    }

    /// Removes fault `id` from all disks.
    pub fn heal(&self, id: FaultId) {
        for member in self.members() {
            self.with(member, |volume, now_ns| volume.heal(now_ns, id));
        }
    }

    /// Returns the effects of fault `id` so far, summed over all disks.
    pub fn effect(&self, id: FaultId) -> DiskEffect {
        let effects = self.members().into_iter();
        effects.fold(DiskEffect::default(), |sum, member| {
            sum.plus(self.with(member, |volume, _| volume.effect(id)))
        })
    }

    /// Returns the total size of the member's files, in bytes.
    pub fn used_bytes(&self, member: Member) -> u64 {
        self.with(member, |volume, _| volume.used_bytes())
    }

    /// Returns whether the one-shot fault `id` has fired on the disk of `member`. If not, `waker` is woken when it does.
    pub fn poll_spent(&self, member: Member, id: FaultId, waker: &std::task::Waker) -> bool {
        self.beside(member, |volume| volume.poll_spent(id, waker))
    }

    /// Returns the effects of fault `id` so far on the disk of `member`.
    pub fn effect_on(&self, member: Member, id: FaultId) -> DiskEffect {
        self.with(member, |volume, _| volume.effect(id))
    }

    /// Returns whether the disk of `member` still has sectors that fault `id` corrupted.
    pub fn is_damaged(&self, member: Member, id: FaultId) -> bool {
        self.with(member, |volume, _| volume.is_damaged(id))
    }

    /// Returns whether the disk of `member` still has sectors corrupted, or changes left unsynced, by fault `id`.
    pub fn has_traces_of(&self, member: Member, id: FaultId) -> bool {
        self.with(member, |volume, now_ns| volume.has_traces_of(now_ns, id))
    }

    /// Erases the disk of `member` as fault `id`. The member's process must be stopped.
    pub fn wipe(&self, id: FaultId, member: Member) {
        self.replace(id, member, Volume::wipe);
    }

    /// Frees the memory of a disk that will not be used again. The member's process must be stopped.
    pub fn discard(&self, member: Member) {
        self.with(member, Volume::wipe);
    }

    /// Deletes the files in `class` from the disk of `member`. The member's process must be stopped.
    pub fn lose(&self, id: FaultId, member: Member, class: FileClass) {
        self.replace(id, member, |volume, now_ns| volume.lose(now_ns, class));
    }

    /// Runs `work` on a disk and counts an effect for fault `id` if the disk's contents changed.
    fn replace(&self, id: FaultId, member: Member, work: impl FnOnce(&mut Volume, u64)) {
        self.with(member, |volume, now_ns| {
            let before = volume.flushed_image(now_ns);
            work(volume, now_ns);
            if volume.flushed_image(now_ns) != before {
                volume.replaced(id);
            }
        });
    }

    /// Swaps the disks of two members. Both processes must be stopped.
    pub fn swap(&self, id: FaultId, a: Member, b: Member) {
        let (first, second) = (self.volume(a), self.volume(b));
        if a != b {
            let now_ns = self.now.ns();
            let mut first = first.lock().expect("disk mutex poisoned");
            let mut second = second.lock().expect("disk mutex poisoned");
            first.swap_contents(now_ns, &mut second);
            first.replaced(id);
            second.replaced(id);
        }
    }

    /// Returns the durable contents of the member's disk, for a later [`DiskHandle::roll_back`].
    pub fn image(&self, member: Member) -> super::Image {
        self.with(member, Volume::image)
    }

    /// Returns what `cp -a` would read from the member's disk now, including unsynced writes.
    pub fn copy(&self, member: Member) -> super::Image {
        self.with(member, Volume::flushed_image)
    }

    /// Like [`DiskHandle::copy`], but only observes: it applies no completed sync, and wakes no task.
    pub fn snapshot(&self, member: Member) -> super::Image {
        self.beside(member, |volume| volume.snapshot())
    }

    /// Lets `read` see the durable bytes of the member's files. Like [`DiskHandle::snapshot`], it only observes.
    pub fn view_durable<T>(
        &self,
        member: Member,
        read: impl FnOnce(super::DurableView<'_>) -> T,
    ) -> T {
        self.beside(member, |volume| read(super::DurableView(volume)))
    }

    /// Restores the disk of `member` to `image`. The member's process must be stopped.
    pub fn roll_back(&self, id: FaultId, member: Member, image: &super::Image) {
        self.replace(id, member, |volume, now_ns| volume.roll_back(now_ns, image));
    }

    fn members(&self) -> Vec<Member> {
        let volumes = self.volumes.lock().expect("disk table mutex poisoned");
        volumes.keys().copied().collect()
    }
}

/// Runs `work` on `volume` at the current time, then wakes the tasks that it unblocked.
pub(super) fn with<T>(
    volume: &Mutex<Volume>,
    now: &Now,
    work: impl FnOnce(&mut Volume, u64) -> T,
) -> T {
    let now_ns = now.ns();
    let mut volume = volume.lock().expect("disk mutex poisoned");
    let answer = work(&mut volume, now_ns);
    volume.end_step();
    let wakes = volume.take_wakes();
    drop(volume);
    wakes.into_iter().for_each(std::task::Waker::wake);
    answer
}
