//! The faults that end or pause a process: kills, power losses, pauses, and replaced disks.

use std::collections::BTreeMap;

use mettle_plans::inject::loss::Loss;
use mettle_plans::inject::process::{self, Processes as _, end_ns};
use mettle_plans::inject::start::Events as _;
use mettle_plans::inject::{Power, crash_point, interrupt, power_loss};
use mettle_plans::inject::{Run as _, image};
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::{Crash, Group, ImageFault, ProcessFault, Target, Trigger};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::disk::{DiskHandle, PowerLoss, PowerLossEffect};
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::Run;
use super::triggers::Trap;

/// A node's recovery is taken to last this long after its start (ns).
const RECOVERY_NS: u64 = SECOND / 10;

impl Power for Run {
    fn disks(&self) -> &DiskHandle {
        &self.world.disk
    }

    fn cut_power(&self, member: Member, id: FaultId, policy: PowerLoss) -> Option<PowerLossEffect> {
        Some(self.power_loss(member, id.0, policy))
    }

    fn alone(&self, member: Member) -> ResolvedTarget {
        ResolvedTarget { group: vec![member], rest: Vec::new(), link: false }
    }

    async fn await_operation(
        &self,
        planned: &PlannedFault,
        member: Member,
        is_recovering: bool,
    ) -> bool {
        let recovered_ns = (self.now_ns() + RECOVERY_NS).min(self.plan.duration_ns);
        let until_ns = if is_recovering { recovered_ns } else { end_ns(self, planned) };
        let id = FaultId(planned.id);
        let is_issued = |waker: &_| {
            self.world.disk.with(member, |volume, _| volume.poll_operation(id, waker).is_ready())
        };
        self.world.wait(until_ns, is_issued).await
    }

    fn count_operations(&self, counter: &str, operations: u64) {
        self.state().counters.insert(format!("fault {counter}"), operations);
    }
}

impl Run {
    pub(super) async fn process_fault(
        &self,
        planned: &PlannedFault,
        resolved: &ResolvedTarget,
        fault: &ProcessFault,
    ) {
        if let Some(loss) = Loss::of(self, planned, fault) {
            // A fault with a trigger is already at the moment that it aims at.
            let until_ns = if planned.trigger().is_some() { 0 } else { self.plan.duration_ns };
            let sleep_until = |at_ns| self.sleep_until(at_ns);
            loss.await_data(self, &self.world.disk, &resolved.group, until_ns, sleep_until).await;
            power_loss(self, planned, resolved, &loss, None, planned.duration_ns).await;
            return;
        }
        match *fault {
            ProcessFault::Kill => {
                process::kill(self, planned, resolved, |_| self.had_effect(planned)).await;
            }
            ProcessFault::CrashLoop { up_ns, down_ns } => {
                process::crash_loop(self, planned, resolved, up_ns, down_ns).await;
            }
            ProcessFault::CrashAt { ref probe, by, down_ns } => {
                self.crash_at(planned, resolved, probe, by, down_ns).await;
            }
            ProcessFault::CrashPoint { operation, again, unsynced, down_ns } => {
                crash_point(
                    self,
                    planned,
                    resolved.group[0],
                    [operation, again],
                    unsynced,
                    down_ns,
                )
                .await;
            }
            ProcessFault::SlowCpu { share_permille, period_ns } => {
                self.had_effect(planned);
                process::throttle(self, planned, resolved, share_permille, period_ns).await;
            }
            ProcessFault::Pause | ProcessFault::Suspend => {
                self.freeze(planned, resolved, *fault == ProcessFault::Suspend).await;
            }
            ProcessFault::PowerLoss { .. }
            | ProcessFault::PowerLossMany { .. }
            | ProcessFault::LostUnsynced
            | ProcessFault::TornWrite
            | ProcessFault::LostRename => unreachable!("a power loss was injected above"),
            ProcessFault::Stop => self.stop(planned, resolved).await,
            ProcessFault::StallTask { .. } | ProcessFault::AlterState { .. } => {
                unreachable!("the plan was validated")
            }
        }
    }

    async fn keep_down(&self, planned: &PlannedFault, resolved: &ResolvedTarget, down_ns: u64) {
        let (until_ns, group) = (self.now_ns() + down_ns, resolved.group.clone());
        let restart = |member| self.release(member, FaultId(planned.id));
        process::hold(self, planned, resolved, until_ns, group, restart).await;
    }

    async fn crash_at(
        &self,
        planned: &PlannedFault,
        resolved: &ResolvedTarget,
        probe: &str,
        by: Crash,
        down_ns: u64,
    ) {
        let among = if planned.target == Target::Group(Group::Any) {
            Member::all(self.plan.members).collect()
        } else {
            resolved.group.clone()
        };
        let trap = Trap { trigger: Trigger::Probe(probe.to_owned()), among };
        let reached = self.await_trap(planned.id, trap, 0, end_ns(self, planned)).await;
        let Some(member) = reached.and(self.raised_by(planned.id)) else { return };
        if self.world.streams.has_forked(self.now_ns()) {
            return;
        }
        self.had_effect(planned);
        let target = &self.alone(member);
        if by == Crash::PowerLoss {
            let loss = Loss::any(self.plan.disk.unsynced);
            power_loss(self, planned, target, &loss, None, down_ns).await;
        } else {
            self.take_down(member, planned.id);
            self.keep_down(planned, target, down_ns).await;
        }
    }

    /// Pauses the target for the fault's duration. A suspension also stops its monotonic clock.
    async fn freeze(&self, planned: &PlannedFault, resolved: &ResolvedTarget, is_suspension: bool) {
        let (id, clocks) = (FaultId(planned.id), &self.world.clocks);
        self.had_effect(planned);
        let reading = |it: &Member| (*it, clocks.monotonic(Host::Member(*it)));
        let readings: BTreeMap<_, _> = resolved.group.iter().map(reading).collect();
        let pause = |member| {
            self.pause(member, id);
            true
        };
        let resume = |member| {
            if is_suspension && self.is_paused_only_by(member, planned.id) {
                clocks.rewind(Host::Member(member), readings[&member]);
            }
            self.resume(member, id);
        };
        interrupt(self, planned, resolved, pause, resume).await;
    }

    /// Stops the target, replaces the contents of its disks, and restarts it after the fault's duration.
    pub(super) async fn image_fault(
        &self,
        planned: &PlannedFault,
        resolved: &ResolvedTarget,
        fault: &ImageFault,
    ) {
        let (disk, id, group) = (&self.world.disk, FaultId(planned.id), &resolved.group);
        let mut images = Vec::new();
        if let ImageFault::Rollback { age_ns } = fault {
            images = image::aged_copies(self, disk, group, *age_ns).await;
        }
        for member in group {
            self.take_down(*member, planned.id);
        }
        image::replace(disk, id, fault, group, &images, |member| self.disk_replaced(member, fault));
        if disk.effect(id).disks_replaced > 0 {
            self.had_effect(planned);
        }
        self.keep_down(planned, resolved, planned.duration_ns).await;
    }
}
