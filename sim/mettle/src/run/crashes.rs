//! The faults that end or pause a process: kills, power losses, pauses, and replaced disks.

use mettle_plans::inject::Run as _;
use mettle_plans::inject::loss::Loss;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::{
    Crash, Group, ImageFault, OPERATIONS_COUNTER, ProcessFault, RECOVERY_COUNTER, Target, Trigger,
};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::Unsynced;
use mettle_scenarios::time::{MILLISECOND, SECOND};
use mettle_world::disk::FileClass;
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::Run;
use super::state::Trap;

/// How long a power loss without a trigger waits for unsynced data (ns), and the interval at which it looks.
const UNSYNCED_WAIT_NS: u64 = 200 * MILLISECOND;
const UNSYNCED_POLL_NS: u64 = MILLISECOND / 5;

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
        let loss = match *fault {
            ProcessFault::PowerLoss { unsynced } | ProcessFault::PowerLossMany { unsynced } => {
                Loss::any(unsynced)
            }
            ProcessFault::LostUnsynced => Loss::of_sectors(self, planned),
            ProcessFault::TornWrite => Loss::torn(self, planned),
            ProcessFault::LostRename => Loss::of_names(),
            ProcessFault::Kill => {
                return self.crash(planned, resolved, None, planned.duration_ns).await;
            }
            ProcessFault::CrashLoop { up_ns, down_ns } => {
                return self.crash_loop(planned, resolved, up_ns, down_ns).await;
            }
            ProcessFault::CrashAt { ref probe, by, down_ns } => {
                return self.crash_at(planned, resolved, probe, by, down_ns).await;
            }
            ProcessFault::CrashPoint { operation, again, unsynced, down_ns } => {
                return self
                    .crash_point(planned, resolved.group[0], [operation, again], unsynced, down_ns)
                    .await;
            }
            ProcessFault::Pause | ProcessFault::Suspend | ProcessFault::SlowCpu { .. } => {
                return self.pause(planned, resolved, fault).await;
            }
            ProcessFault::Stop
            | ProcessFault::StallTask { .. }
            | ProcessFault::AlterState { .. } => unreachable!("the plan was validated"),
        };
        // A fault with a trigger is already at the moment that it aims at.
        let until_ns = (self.now_ns()
            + if planned.trigger().is_some() { 0 } else { UNSYNCED_WAIT_NS })
        .min(self.plan.duration_ns);
        while self.now_ns() < until_ns
            && !resolved
                .group
                .iter()
                .any(|member| (loss.has_data_to_lose)(&self.world.disk, *member))
        {
            self.sleep_until(self.now_ns() + UNSYNCED_POLL_NS).await;
        }
        self.crash(planned, resolved, Some(&loss), planned.duration_ns).await;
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
                None => self.kill(*member, planned.id),
            };
            if has_effect {
                self.had_effect(planned);
            }
        }
        self.keep_down(planned, resolved, down_ns).await;
    }

    async fn keep_down(&self, planned: &PlannedFault, resolved: &ResolvedTarget, down_ns: u64) {
        let span = self.fault_begins(planned, resolved);
        self.sleep_until(self.now_ns() + down_ns).await;
        self.release(&resolved.group, planned.id);
        self.fault_ends(planned, span);
    }

    async fn crash_loop(
        &self,
        planned: &PlannedFault,
        resolved: &ResolvedTarget,
        up_ns: u64,
        down_ns: u64,
    ) {
        let mut stream = self.world.streams.open("crash loop", planned.id.into(), 0);
        let (span, end_ns) = (self.fault_begins(planned, resolved), self.end_ns(planned));
        while self.now_ns() < end_ns {
            if resolved.group.iter().filter(|member| self.kill(**member, planned.id)).count() > 0 {
                self.had_effect(planned);
            }
            self.sleep_until(self.now_ns() + down_ns).await;
            self.release(&resolved.group, planned.id);
            self.sleep_until(self.now_ns() + 1 + stream.below(up_ns)).await;
        }
        self.fault_ends(planned, span);
    }

    fn end_ns(&self, planned: &PlannedFault) -> u64 {
        (planned.at_ns + planned.duration_ns).min(self.plan.duration_ns)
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
            Vec::new()
        } else {
            resolved.group.clone()
        };
        let trap = Trap { trigger: Trigger::Probe(probe.to_owned()), among, skip: 0, sprung: None };
        let Some(members) = self.await_trap(planned.id, trap, self.end_ns(planned)).await else {
            return;
        };
        if !self.world.streams.has_forked(self.now_ns()) {
            let loss = (by == Crash::PowerLoss).then(|| Loss::any(self.plan.disk.unsynced));
            self.had_effect(planned);
            self.crash(planned, &alone(members[0]), loss.as_ref(), down_ns).await;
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
            (&self.world.disk, FaultId(planned.id), self.end_ns(planned));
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

    async fn pause(&self, planned: &PlannedFault, resolved: &ResolvedTarget, fault: &ProcessFault) {
        let (group, clocks) = (&resolved.group, &self.world.clocks);
        let (span, end_ns) = (self.fault_begins(planned, resolved), self.end_ns(planned));
        let (period_ns, runs_ns) = match *fault {
            ProcessFault::SlowCpu { share_permille, period_ns } => {
                (period_ns.max(1), period_ns / 1000 * u64::from(share_permille))
            }
            _ => (planned.duration_ns, 0),
        };
        self.had_effect(planned);
        while self.now_ns() < end_ns {
            let began_ns = self.now_ns();
            let readings: Vec<u64> =
                group.iter().map(|member| clocks.monotonic(Host::Member(*member))).collect();
            self.set_paused(group, planned.id, true);
            self.sleep_until((began_ns + period_ns - runs_ns).min(end_ns)).await;
            for (member, reading_ns) in group.iter().zip(readings) {
                if *fault == ProcessFault::Suspend && self.is_paused_only_by(*member, planned.id) {
                    clocks.rewind(Host::Member(*member), reading_ns);
                }
            }
            self.set_paused(group, planned.id, false);
            self.sleep_until((began_ns + period_ns).min(end_ns)).await;
        }
        self.fault_ends(planned, span);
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
            images.extend(group.iter().map(|member| disk.image(*member)));
            self.sleep_until(self.now_ns() + age_ns).await;
        }
        for member in group {
            self.kill(*member, planned.id);
        }
        match fault {
            ImageFault::Wipe => group.iter().for_each(|member| disk.wipe(id, *member)),
            ImageFault::Lose { .. } => {
                for member in group {
                    disk.lose(id, *member, FileClass::Any);
                }
            }
            ImageFault::Rollback { .. } => group
                .iter()
                .zip(&images)
                .for_each(|(member, image)| disk.roll_back(id, *member, image)),
            ImageFault::Swap => disk.swap(id, group[0], group[1]),
        }
        if disk.effect(id).disks_replaced > 0 {
            self.had_effect(planned);
        }
        self.keep_down(planned, resolved, planned.duration_ns).await;
    }
}
