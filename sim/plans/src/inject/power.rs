//! Power losses: at once, or at a member's Nth disk operation and again during its recovery.

use crate::inject::loss::Loss;
use crate::inject::process::{Processes, hold};
use crate::target::ResolvedTarget;
use mettle_scenarios::fault::{OPERATIONS_COUNTER, RECOVERY_COUNTER};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::Unsynced;
use mettle_world::disk::{DiskHandle, PowerLoss, PowerLossEffect};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

/// A run whose machines can lose power.
pub trait Power: Processes {
    /// Returns the machines' disks.
    fn disks(&self) -> &DiskHandle;
    /// Returns whether these members may be down for `down_ns`. If not, records that the fault is skipped.
    fn may_lose_power(&self, _planned: &PlannedFault, _group: &[Member], _down_ns: u64) -> bool {
        true
    }
    /// Cuts a member's power, and keeps it down until it is released. Returns `None` if the member is gone.
    fn cut_power(&self, member: Member, id: FaultId, policy: PowerLoss) -> Option<PowerLossEffect>;
    /// Returns the target of a crash of one member.
    fn alone(&self, member: Member) -> ResolvedTarget;
    /// Waits for the disk operation that a fault counts to. Returns false if the fault, or the recovery, ends first.
    fn await_operation(
        &self,
        planned: &PlannedFault,
        member: Member,
        is_recovering: bool,
    ) -> impl Future<Output = bool>;
    /// Reports a number of disk operations in the verdict.
    fn count_operations(&self, counter: &str, operations: u64);
}

/// Cuts the target's power, and restarts it `down_ns` after `from_ns`, or after the cut. Returns whether any member
/// lost power.
pub async fn power_loss(
    run: &impl Power,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    loss: &Loss,
    from_ns: Option<u64>,
    down_ns: u64,
) -> bool {
    // `why` continues a run without its later faults. This one may have waited for its moment since before the fork.
    let is_later = from_ns.is_none() && run.streams().has_forked(run.now_ns());
    if is_later || !run.may_lose_power(planned, &resolved.group, down_ns) {
        return false;
    }
    let (id, mut down) = (FaultId(planned.id), Vec::new());
    for &member in &resolved.group {
        let Some(effect) = run.cut_power(member, id, loss.policy) else { continue };
        down.push(member);
        if (loss.counts)(effect) > 0 {
            run.had_effect(planned);
        }
    }
    if down.is_empty() {
        return false;
    }
    let until_ns = from_ns.unwrap_or(run.now_ns()) + down_ns;
    hold(run, planned, resolved, until_ns, down, |member| run.release(member, id)).await;
    true
}

/// Cuts the power at the first of these disk operations, and again at the second one of the recovery. If an operation is
/// not reached, reports how many there were. Runs that differ only in the two numbers have the same events up to the
/// crash, so one run can count for all.
pub async fn crash_point(
    run: &impl Power,
    planned: &PlannedFault,
    member: Member,
    [operation, again]: [u64; 2],
    unsynced: Unsynced,
    down_ns: u64,
) {
    // Reaching the operation is the effect, even if no data is lost.
    let (id, loss) = (FaultId(planned.id), Loss { counts: |_| 1, ..Loss::any(unsynced) });
    for (nth, is_recovering) in [(operation, false), (again, true)] {
        run.disks().with(member, |volume, _| volume.count_operations(id, nth));
        let is_reached = run.await_operation(planned, member, is_recovering).await;
        let count = run.disks().with(member, |volume, _| volume.stop_counting(id));
        if !is_reached {
            let counter = if is_recovering { RECOVERY_COUNTER } else { OPERATIONS_COUNTER };
            return run.count_operations(counter, count);
        }
        if !power_loss(run, planned, &run.alone(member), &loss, None, down_ns).await {
            return;
        }
    }
}
