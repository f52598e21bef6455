//! Kills, crash loops and CPU throttling.

use mettle_scenarios::plan::PlannedFault;

use super::Run;
use crate::member::Member;
use crate::stream::FaultId;
use crate::target::ResolvedTarget;

/// A run whose processes a fault can kill and pause.
pub trait Processes: Run {
    /// Kills a running process, and keeps it down until [`Processes::release`]. Returns whether it was running.
    fn kill(&self, member: Member, id: FaultId) -> bool;
    /// Restarts a process, unless another fault keeps it down.
    fn release(&self, member: Member, id: FaultId);
    /// Pauses a process, if it is running.
    fn pause(&self, member: Member, id: FaultId);
    /// Resumes a process, unless another fault pauses it.
    fn resume(&self, member: Member, id: FaultId);
}

/// Returns the time at which a fault is healed (ns).
pub fn end_ns(run: &impl Run, planned: &PlannedFault) -> u64 {
    (planned.at_ns + planned.duration_ns).min(run.plan().duration_ns)
}

fn kill_running(run: &impl Processes, id: FaultId, resolved: &ResolvedTarget) -> Vec<Member> {
    resolved.group.iter().copied().filter(|member| run.kill(*member, id)).collect()
}

/// Kills the target for the fault's duration. Calls `restarted` for each member that was running.
pub async fn kill(
    run: &impl Processes,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    restarted: impl Fn(Member),
) {
    let id = FaultId(planned.id);
    let dead = kill_running(run, id, resolved);
    if dead.is_empty() {
        return;
    }
    let restart = |member| {
        run.release(member, id);
        restarted(member);
    };
    hold(run, planned, resolved, end_ns(run, planned), dead, restart).await;
}

/// Records a fault that has stopped or paused `members`, and calls `heal` for each of them at `until_ns`.
pub async fn hold(
    run: &impl Run,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    until_ns: u64,
    members: Vec<Member>,
    heal: impl FnMut(Member),
) {
    let span = run.fault_begins(planned, resolved);
    run.sleep_until(until_ns).await;
    members.into_iter().for_each(heal);
    run.fault_ends(planned, span);
}

/// Kills the target repeatedly: it is down for `down_ns`, and then up for at most `up_ns`.
pub async fn crash_loop(
    run: &impl Processes,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    up_ns: u64,
    down_ns: u64,
) {
    let id = FaultId(planned.id);
    let mut stream = run.streams().open("crash loop", planned.id.into(), 0);
    let mut dead = kill_running(run, id, resolved);
    if dead.is_empty() {
        return;
    }
    let span = run.fault_begins(planned, resolved);
    loop {
        run.sleep_until(run.now_ns() + down_ns).await;
        for member in &dead {
            run.release(*member, id);
        }
        if run.now_ns() >= end_ns(run, planned) {
            break;
        }
        run.sleep_until(run.now_ns() + 1 + stream.below(up_ns)).await;
        dead = kill_running(run, id, resolved);
        if !dead.is_empty() {
            run.had_effect(planned);
        }
    }
    run.fault_ends(planned, span);
}

/// Limits the target to a share of the CPU, as a cgroup does: it is paused for the rest of each period.
pub async fn throttle(
    run: &impl Processes,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    share_permille: u32,
    period_ns: u64,
) {
    let (id, end_ns) = (FaultId(planned.id), end_ns(run, planned));
    let span = run.fault_begins(planned, resolved);
    let period_ns = period_ns.max(1);
    let runs_ns = period_ns / 1000 * u64::from(share_permille);
    while run.now_ns() < end_ns {
        let began_ns = run.now_ns();
        for member in &resolved.group {
            run.pause(*member, id);
        }
        run.sleep_until((began_ns + period_ns - runs_ns).min(end_ns)).await;
        for member in &resolved.group {
            run.resume(*member, id);
        }
        run.sleep_until((began_ns + period_ns).min(end_ns)).await;
    }
    run.fault_ends(planned, span);
}
