//! The faults that end or pause a process: kills, power losses, pauses, and replaced disks.

use std::collections::BTreeMap;

use mettle_plans::inject::loss::Loss;
use mettle_plans::inject::process::{self, Processes as _, end_ns};
use mettle_plans::inject::start::Events as _;
use mettle_plans::inject::{Run as _, image};
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::{
    Crash, Group, ImageFault, OPERATIONS_COUNTER, ProcessFault, RECOVERY_COUNTER, Target, Trigger,
};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::Unsynced;
use mettle_scenarios::time::SECOND;
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::Run;
use super::triggers::Trap;

/// A node's recovery is taken to last this long after its start (ns).
const RECOVERY_NS: u64 = SECOND / 10;

fn alone(member: Member) -> ResolvedTarget {
    ResolvedTarget { group: vec![member], rest: Vec::new(), link: false }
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
            return self.crash(planned, resolved, Some(&loss), planned.duration_ns).await;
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
                self.crash_point(planned, resolved.group[0], [operation, again], unsynced, down_ns)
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

    /// Kills the target or cuts its power, and restarts it after `down_ns`.
    async fn crash(
        &self,
        planned: &PlannedFault,
        resolved: &ResolvedTarget,
        loss: Option<&Loss>,
        down_ns: u64,
    ) {
        for member in &resolved.group {
            let has_effect = match loss {
                Some(loss) => (loss.counts)(self.power_loss(*member, planned.id, loss.policy)) > 0,
                None => self.take_down(*member, planned.id),
            };
            if has_effect {
                self.had_effect(planned);
            }
        }
        self.keep_down(planned, resolved, down_ns).await;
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
        if !self.world.streams.has_forked(self.now_ns()) {
            let loss = (by == Crash::PowerLoss).then(|| Loss::any(self.plan.disk.unsynced));
            self.had_effect(planned);
            self.crash(planned, &alone(member), loss.as_ref(), down_ns).await;
        }
    }

    /// Cuts the power at the member's first given disk operation, and again at the second one of its recovery. If an
    /// operation is not reached, counts how many there were.
    async fn crash_point(
        &self,
        planned: &PlannedFault,
        member: Member,
        operations: [u64; 2],
        unsynced: Unsynced,
        down_ns: u64,
    ) {
        let (disk, id, mut until_ns) =
            (&self.world.disk, FaultId(planned.id), end_ns(self, planned));
        for (nth, counter) in operations.into_iter().zip([OPERATIONS_COUNTER, RECOVERY_COUNTER]) {
            disk.with(member, |volume, _| volume.count_operations(id, nth));
            let is_issued = |waker: &_| {
                disk.with(member, |volume, _| volume.poll_operation(id, waker).is_ready())
            };
            let is_reached = self.world.wait(until_ns, is_issued).await;
            let count = disk.with(member, |volume, _| volume.stop_counting(id));
            if !is_reached {
                self.state().counters.insert(format!("fault {counter}"), count);
                return;
            }
            self.had_effect(planned);
            self.crash(planned, &alone(member), Some(&Loss::any(unsynced)), down_ns).await;
            until_ns = (self.now_ns() + RECOVERY_NS).min(self.plan.duration_ns);
        }
    }

    /// Pauses the target for the fault's duration. A suspension also stops its monotonic clock.
    async fn freeze(&self, planned: &PlannedFault, resolved: &ResolvedTarget, is_suspension: bool) {
        let (id, clocks) = (FaultId(planned.id), &self.world.clocks);
        self.had_effect(planned);
        let mut readings = BTreeMap::new();
        for &member in &resolved.group {
            readings.insert(member, clocks.monotonic(Host::Member(member)));
            self.pause(member, id);
        }
        let resume = |member| {
            if is_suspension && self.is_paused_only_by(member, planned.id) {
                clocks.rewind(Host::Member(member), readings[&member]);
            }
            self.resume(member, id);
        };
        process::hold(
            self,
            planned,
            resolved,
            end_ns(self, planned),
            resolved.group.clone(),
            resume,
        )
        .await;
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
