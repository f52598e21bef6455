//! Faults strike the members' processes: a fault ends a process, keeps it down or freezes it, and lets go of it.

use std::time::Duration;

use super::supervisor::Event;
use super::{Cluster, Condition};
use crate::disk::{DiskEffect, FileClass, PowerLoss, PowerLossEffect};
use crate::environment::Environment;
use crate::host::Host;
use crate::member::Member;
use crate::stream::FaultId;

impl Cluster {
    /// The process dies; the page cache survives. False when it did not run. It stays down until
    /// the fault lets go of it ([`Cluster::release`]).
    pub fn kill(&self, number: Member, fault: FaultId) -> bool {
        let killed = self.end(number, |environment| environment.kill(number)).is_some();
        if killed {
            self.hold(number, fault);
        }
        killed
    }

    /// The process is killed if it runs, and stays down until the fault lets go of it. False when
    /// the member is down for good.
    pub fn take_down(&self, number: Member, fault: FaultId) -> bool {
        match self.down_already(number) {
            Condition::Up => return self.kill(number, fault),
            Condition::Down => self.hold(number, fault),
            Condition::Gone => return false,
        }
        true
    }

    /// The machine loses power, and the page cache also of a process that is down already: that
    /// one starts when the power is back, not before. `None` when it is down for good.
    pub fn power_loss(
        &self,
        fault: FaultId,
        number: Member,
        policy: PowerLoss,
    ) -> Option<PowerLossEffect> {
        let strike = |environment: &Environment| environment.power_loss(fault, number, policy);
        let effect = match self.down_already(number) {
            Condition::Up => self.end(number, strike),
            Condition::Down => Some(strike(&self.0.environment)),
            Condition::Gone => None,
        };
        if effect.is_some() {
            self.hold(number, fault);
        }
        effect
    }

    /// What a member's process does; a start that was planned for one that is down does nothing.
    fn down_already(&self, number: Member) -> Condition {
        let mut members = self.members();
        let member = members.get_mut(&number).expect("a member of the plan");
        // A new life: a start that was planned for the old one does nothing.
        member.life += u64::from(member.condition == Condition::Down);
        member.condition
    }

    fn hold(&self, number: Member, fault: FaultId) {
        let mut members = self.members();
        members.get_mut(&number).expect("a member of the plan").held_by.insert(fault);
    }

    /// A fault lets go of a member: it starts, unless another fault keeps it down.
    pub fn release(&self, number: Member, fault: FaultId) {
        let held = {
            let mut members = self.members();
            members.get_mut(&number).expect("a member of the plan").held_by.remove(&fault)
        };
        if held {
            self.boot(number);
        }
    }

    fn end<T>(&self, number: Member, fence: impl FnOnce(&Environment) -> T) -> Option<T> {
        let effect = self.fence(number, fence)?;
        let node = self.members()[&number].node;
        self.0.handle.kill(node);
        Some(effect)
    }

    /// Fences a running member with `fence`, from within its own poll as well; whoever calls this
    /// has its tasks dropped afterwards ([`Cluster::drop_tasks`]).
    pub fn fence<T>(&self, number: Member, fence: impl FnOnce(&Environment) -> T) -> Option<T> {
        let mut members = self.members();
        let member = members.get_mut(&number).expect("a member of the plan");
        if member.condition != Condition::Up {
            return None;
        }
        member.condition = Condition::Down;
        let effect = fence(&self.0.environment);
        self.note(number, format_args!("is ended (life {})", member.life));
        if !std::mem::take(&mut member.frozen_by).is_empty() {
            self.0.handle.resume(member.node);
        }
        Some(effect)
    }

    /// Has the supervisor drop the tasks of a fenced member and start it again after `down`.
    pub fn drop_tasks(&self, number: Member, down: Duration) {
        let life = self.members()[&number].life;
        drop(self.0.events.send(Event::Fenced { member: number, life, down }));
    }

    /// Tells a running process to stop. False when it does not run or was told already. It stays
    /// down until the fault lets go of it.
    pub fn stop(&self, number: Member, fault: FaultId) -> bool {
        let mut members = self.members();
        let member = members.get_mut(&number).expect("a member of the plan");
        let told = member.condition == Condition::Up
            && member.stop.take().is_some_and(|stop| stop.send(()).is_ok());
        if told {
            member.told_to_stop = Some(member.life);
            member.held_by.insert(fault);
            self.note(number, format_args!("is told to stop"));
        }
        told
    }

    /// A running member is being removed: its process may end by itself, and whenever it ends it stays down until the
    /// fault lets go of it. False when it does not run.
    pub fn retire(&self, number: Member, fault: FaultId) -> bool {
        let mut members = self.members();
        let member = members.get_mut(&number).expect("a member of the plan");
        let runs = member.condition == Condition::Up;
        if runs {
            member.retired_by = Some(fault);
            member.held_by.insert(fault);
        }
        runs
    }

    /// Freezes a running process. False when it does not run.
    pub fn pause(&self, number: Member, fault: FaultId) -> bool {
        self.freeze(number, fault, None)
    }

    /// A pause after which the monotonic clock shows what it showed before.
    pub fn suspend(&self, number: Member, fault: FaultId) -> bool {
        self.freeze(number, fault, Some(self.0.environment.clock.monotonic(Host::Member(number))))
    }

    fn freeze(&self, number: Member, fault: FaultId, shown_ns: Option<u64>) -> bool {
        let mut members = self.members();
        let member = members.get_mut(&number).expect("a member of the plan");
        if member.condition != Condition::Up {
            return false;
        }
        if member.frozen_by.is_empty() {
            self.note(number, format_args!("is frozen"));
            self.0.handle.pause(member.node);
        }
        member.frozen_by.insert(fault, shown_ns);
        true
    }

    /// A fault thaws the process that it froze, unless another fault keeps it frozen.
    pub fn resume(&self, number: Member, fault: FaultId) {
        let mut members = self.members();
        let member = members.get_mut(&number).expect("a member of the plan");
        // Another fault may have ended the process. The next process has seen a later time.
        let Some(shown_ns) = member.frozen_by.remove(&fault) else { return };
        if let Some(shown_ns) = shown_ns {
            self.0.environment.clock.rewind(Host::Member(number), shown_ns);
        }
        if member.frozen_by.is_empty() {
            self.note(number, format_args!("is thawed"));
            self.0.handle.resume(member.node);
        }
    }

    /// Freezes a member, or keeps it down, until it is raised.
    pub fn set_aside(&self, number: Member, id: FaultId) {
        if !self.pause(number, id) {
            self.hold(number, id);
        }
    }

    /// Remembers that a fault strikes these files of a member: it may explain why the member ends.
    pub fn disk_fault(&self, number: Member, fault: FaultId, files: FileClass) {
        let mut members = self.members();
        let member = members.get_mut(&number).expect("a member of the plan");
        member.disk_faults.insert(fault, (files, DiskEffect::default()));
    }

    /// Forgets a fault whose damage is repaired: it explains no further exit. Does nothing for an unknown fault.
    pub fn forget_disk_fault(&self, number: Member, fault: FaultId) {
        let mut members = self.members();
        members.get_mut(&number).expect("a member of the plan").disk_faults.remove(&fault);
    }

    /// Which files of a member a fault has struck, if any.
    pub fn struck_files(&self, number: Member, fault: FaultId) -> Option<FileClass> {
        self.members()[&number].disk_faults.get(&fault).map(|(files, _)| *files)
    }

    /// Thaws all, and starts all that are down, whatever keeps them so.
    pub fn raise_all(&self) {
        let numbers: Vec<Member> = self.members().keys().copied().collect();
        for number in numbers {
            self.raise(number);
        }
    }

    /// Thaws a member, and starts it if it is down, whatever keeps it so. Its earlier ends no longer count.
    pub fn raise(&self, number: Member) {
        {
            let mut members = self.members();
            let member = members.get_mut(&number).expect("a member of the plan");
            member.held_by.clear();
            if member.condition == Condition::Gone && !member.refused {
                member.condition = Condition::Down;
            }
            member.restarts.clear();
            if !std::mem::take(&mut member.frozen_by).is_empty() {
                self.note(number, format_args!("is thawed"));
                self.0.handle.resume(member.node);
            }
        }
        self.boot(number);
    }

    /// Ends all members.
    pub fn end_all(&self) {
        for number in self.running() {
            self.end(number, |environment| environment.kill(number));
        }
    }
}
