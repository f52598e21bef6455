//! The operations with which faults kill, stop, pause and release member processes.

use std::time::Duration;

use mettle_observe::model::Impairment;
use mettle_plans::exits::DiskError;
use mettle_scenarios::directed::DirectedTest;
use mettle_world::disk::{DiskEffect, FileClass, PowerLoss, PowerLossEffect};
use mettle_world::environment::Environment;
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::supervisor::Event;
use super::{Cluster, Condition};

impl Cluster {
    /// Kills the process; the page cache survives. The member stays down until [`Cluster::release`]. Returns `false` if
    /// it was not running.
    pub fn kill(&self, number: Member, fault: FaultId) -> bool {
        let killed = self.end(number, |environment| environment.kill(number)).is_some();
        if killed {
            self.hold(number, fault);
        }
        killed
    }

    /// Kills the process if it is running, and keeps the member down until [`Cluster::release`]. Returns `false` if the
    /// supervisor has given up on the member.
    pub fn take_down(&self, number: Member, fault: FaultId) -> bool {
        match self.down_already(number) {
            Condition::Up => return self.kill(number, fault),
            Condition::Down => self.hold(number, fault),
            Condition::Gone => return false,
        }
        true
    }

    /// Returns `policy` without torn sectors, unless the server must survive them.
    pub(crate) fn tolerated(&self, policy: PowerLoss) -> PowerLoss {
        if self.0.tears_sectors {
            policy
        } else {
            PowerLoss { tear_ppm: 0, garbage_ppm: 0, ..policy }
        }
    }

    /// Cuts the machine's power, and keeps the member down until [`Cluster::release`]. The page cache is lost even if
    /// the process was already down. Returns `None` if the supervisor has given up on the member.
    pub fn power_loss(
        &self,
        fault: FaultId,
        number: Member,
        policy: PowerLoss,
    ) -> Option<PowerLossEffect> {
        let policy = self.tolerated(policy);
        let cut_power = |environment: &Environment| environment.power_loss(fault, number, policy);
        let effect = match self.down_already(number) {
            Condition::Up => self.end(number, cut_power),
            Condition::Down => Some(cut_power(&self.0.environment)),
            Condition::Gone => None,
        };
        if effect.is_some() {
            self.hold(number, fault);
        }
        effect
    }

    /// Returns the state of a member's process. If it is down, also cancels any scheduled restart.
    fn down_already(&self, number: Member) -> Condition {
        let mut member = self.member(number);
        // A scheduled restart does nothing once the boot number has changed.
        member.boot_number += u64::from(member.condition == Condition::Down);
        member.condition
    }

    fn hold(&self, number: Member, fault: FaultId) {
        self.member(number).held_by.insert(fault);
    }

    /// Ends a fault's hold on a member, and starts the member unless another fault keeps it down.
    pub fn release(&self, number: Member, fault: FaultId) {
        let held = self.member(number).held_by.remove(&fault);
        if held {
            self.boot(number);
        }
    }

    /// Like [`Cluster::release`], and also starts a member that the supervisor has given up on.
    pub(crate) fn restart(&self, number: Member, fault: FaultId) {
        let mut member = self.member(number);
        member.held_by.remove(&fault);
        if member.condition == Condition::Gone {
            (member.condition, member.refused) = (Condition::Down, false);
        }
        drop(member);
        self.boot(number);
    }

    fn end<T>(&self, number: Member, fence: impl FnOnce(&Environment) -> T) -> Option<T> {
        let effect = self.fence(number, fence)?;
        let node = self.member(number).node;
        self.0.handle.kill(node);
        Some(effect)
    }

    /// Cuts a running member off from its disk and sockets by calling `fence`. This is safe from within the member's
    /// own poll. The caller must then have the tasks dropped ([`Cluster::drop_tasks`]).
    pub fn fence<T>(&self, number: Member, fence: impl FnOnce(&Environment) -> T) -> Option<T> {
        let mut member = self.member(number);
        if member.condition != Condition::Up {
            return None;
        }
        member.condition = Condition::Down;
        let effect = fence(&self.0.environment);
        self.note(number, format_args!("is down (boot {})", member.boot_number));
        if !std::mem::take(&mut member.frozen_by).is_empty() {
            self.0.handle.resume(member.node);
        }
        Some(effect)
    }

    /// Makes the supervisor drop the tasks of a fenced member and restart it after `down`.
    pub fn drop_tasks(&self, number: Member, down: Duration) {
        let boot_number = self.member(number).boot_number;
        drop(self.0.events.send(Event::Fenced { member: number, boot_number, down }));
    }

    /// Requests a graceful stop. The member then stays down until [`Cluster::release`]. Returns `false` if the process
    /// is not running or is already stopping.
    pub fn stop(&self, number: Member, fault: FaultId) -> bool {
        let mut member = self.member(number);
        let is_requested = member.condition == Condition::Up
            && member.stop.take().is_some_and(|stop| stop.send(()).is_ok());
        if is_requested {
            member.stopping_boot = Some(member.boot_number);
            member.held_by.insert(fault);
            self.note(number, format_args!("receives SIGTERM"));
        }
        is_requested
    }

    /// Marks a running member as being removed from the cluster. Its exit is then expected, and it stays down until
    /// [`Cluster::release`]. Returns `false` if it is not running.
    pub fn retire(&self, number: Member, fault: FaultId) -> bool {
        let mut member = self.member(number);
        let runs = member.condition == Condition::Up;
        if runs {
            member.retired_by = Some(fault);
            member.held_by.insert(fault);
        }
        runs
    }

    /// Pauses the process. Returns `false` if it is not running.
    pub fn pause(&self, number: Member, fault: FaultId) -> bool {
        self.freeze(number, fault, None)
    }

    /// Pauses the process and also stops its monotonic clock, like a machine suspend.
    pub fn suspend(&self, number: Member, fault: FaultId) -> bool {
        self.freeze(number, fault, Some(self.monotonic_ns(number)))
    }

    fn monotonic_ns(&self, number: Member) -> u64 {
        self.0.environment.clock.monotonic(Host::Member(number))
    }

    fn freeze(&self, number: Member, fault: FaultId, shown_ns: Option<u64>) -> bool {
        let mut member = self.member(number);
        if member.condition != Condition::Up {
            return false;
        }
        if member.frozen_by.is_empty() {
            self.note(number, format_args!("is paused"));
            self.0.handle.pause(member.node);
            if member.stopping_boot == Some(member.boot_number) {
                member.shutdown_pauses.begin(self.monotonic_ns(number));
            }
        }
        member.frozen_by.insert(fault, shown_ns);
        // A planned fault records its own impairment. That of a directed test ends with the test.
        if fault.0 >= DirectedTest::BareQuorum.id() {
            let now_ns = self.0.environment.now_ns();
            self.model().set_impaired(number, Impairment::Stalled, true, now_ns);
        }
        true
    }

    /// Ends a fault's pause, and resumes the process unless another fault keeps it paused.
    pub fn resume(&self, number: Member, fault: FaultId) {
        let mut member = self.member(number);
        // If another fault killed the process, the new process has seen a later time, so do not rewind the clock.
        let Some(shown_ns) = member.frozen_by.remove(&fault) else { return };
        if let Some(shown_ns) = shown_ns {
            self.0.environment.clock.rewind(Host::Member(number), shown_ns);
        }
        if member.frozen_by.is_empty() {
            member.shutdown_pauses.end(self.monotonic_ns(number));
            self.note(number, format_args!("resumes"));
            self.0.handle.resume(member.node);
        }
    }

    /// Pauses a running member, or keeps a stopped one down, until [`Cluster::raise`].
    pub fn set_aside(&self, number: Member, id: FaultId) {
        if !self.pause(number, id) {
            self.hold(number, id);
        }
    }

    /// Records that a disk fault targets these files of a member, so that it can explain a later exit.
    pub fn disk_fault(&self, number: Member, fault: FaultId, files: FileClass) {
        self.member(number).disk_faults.insert(fault, (files, DiskEffect::default()));
    }

    /// Records which error a disk fault returns. It then explains no exit that reports the other.
    pub(crate) fn disk_error(&self, number: Member, fault: FaultId, error: DiskError) {
        self.member(number).disk_errors.insert(fault, error);
    }

    /// Records whether a member's new files are an old copy. That explains one exit for a lost WAL, even after the
    /// member has served: the only peer that remembers its acknowledgements may connect late.
    pub fn set_old_copy(&self, number: Member, is_old_copy: bool) {
        self.member(number).has_old_copy = is_old_copy;
    }

    /// Records whether the operator has made a member's directory from a copy.
    pub(crate) fn set_copied(&self, number: Member, is_copied: bool) {
        self.member(number).is_copied = is_copied;
    }

    /// Forgets a fault whose damage is repaired: it explains no further exit. Does nothing for an unknown fault.
    pub(crate) fn forget_disk_fault(&self, number: Member, fault: FaultId) {
        self.member(number).disk_faults.remove(&fault);
    }

    /// Returns the files of a member that `fault` targets, if any.
    pub(crate) fn targeted_files(&self, number: Member, fault: FaultId) -> Option<FileClass> {
        self.member(number).disk_faults.get(&fault).map(|(files, _)| *files)
    }

    /// Calls [`Cluster::raise`] for every member.
    pub fn raise_all(&self) {
        for &number in self.0.members.keys() {
            self.raise(number);
        }
    }

    /// Resumes or starts a member regardless of any fault that holds it, and resets its restart limit.
    pub fn raise(&self, number: Member) {
        let mut member = self.member(number);
        member.held_by.clear();
        if member.condition == Condition::Gone && !member.refused {
            member.condition = Condition::Down;
        }
        member.restarts.clear();
        if !std::mem::take(&mut member.frozen_by).is_empty() {
            member.shutdown_pauses.end(self.monotonic_ns(number));
            self.note(number, format_args!("resumes"));
            self.0.handle.resume(member.node);
        }
        drop(member);
        self.boot(number);
    }

    /// Kills all running members.
    pub fn end_all(&self) {
        for number in self.running() {
            self.end(number, |environment| environment.kill(number));
        }
    }
}
