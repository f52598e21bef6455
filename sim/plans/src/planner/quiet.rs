//! Ends the traffic of a swarm's run with a period without faults, so that the availability checks have cases.

use mettle_scenarios::Plan;
use mettle_scenarios::fault::{Fault, ProcessFault};
use mettle_scenarios::kinds::shipped::EARLY_END;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::MILLISECOND;

/// The share of the traffic's duration that follows the recovery from the last fault. Its share of the operations is
/// higher, because faults block clients.
pub(super) const CHECKED_PERCENT: u64 = 33;

/// Appends the quiet period, and spreads the same number of operations over the longer traffic, unless the run
/// `is_short`. Such a run has few operations, and most of its CPU time does not depend on them.
pub(super) fn append(plan: &mut Plan, is_short: bool) {
    let faults_ns = plan.duration_ns.max(1);
    // The margin lets a fault that starts late have an effect.
    let healed_ns = faults_ns + faults_ns / 20;
    heal_by(plan, healed_ns);
    if plan.faults.iter().any(|planned| planned.fault.word() == EARLY_END.name) {
        // This leaves time for an election, which shows what the last fault has done.
        plan.duration_ns =
            (healed_ns + 2 * plan.cluster.election_ms * MILLISECOND).next_multiple_of(MILLISECOND);
        return;
    }
    let recovered_ns = healed_ns + plan.service.recovery * plan.cluster.election_ms * MILLISECOND;
    plan.duration_ns = recovered_ns
        .div_ceil(100 - CHECKED_PERCENT)
        .saturating_mul(100)
        .next_multiple_of(MILLISECOND);
    let percent = if is_short { 100 } else { plan.duration_ns.saturating_mul(100) / faults_ns };
    plan.traffic.pace_ns = plan.traffic.pace_ns.saturating_mul(percent) / 100;
    plan.traffic.rate = (plan.traffic.rate * 100).div_ceil(percent);
}

/// Shortens the faults of a plan, so that all are over at `end_ns`.
pub fn heal_by(plan: &mut Plan, end_ns: u64) {
    for fault in &mut plan.faults {
        end_by(fault, end_ns);
    }
}

/// Shortens a fault, and the time for which it waits, so that it is over at `end_ns` however late its trigger comes.
fn end_by(planned: &mut PlannedFault, end_ns: u64) {
    let mut room_ns = end_ns.saturating_sub(planned.at_ns);
    let mut take = |time_ns: &mut u64, parts: u64| {
        *time_ns = room_ns.div_ceil(parts).min(*time_ns);
        room_ns -= *time_ns;
    };
    // These may begin at the last moment of the fault.
    if let Fault::Process(
        ProcessFault::CrashAt { down_ns: last_ns, .. }
        | ProcessFault::CrashPoint { down_ns: last_ns, .. }
        | ProcessFault::CrashLoop { down_ns: last_ns, .. }
        | ProcessFault::StallTask { stall_ns: last_ns, .. },
    ) = &mut planned.fault
    {
        take(last_ns, 2);
    }
    let Some(start) = &mut planned.start else { return take(&mut planned.duration_ns, 1) };
    take(&mut start.delay_ns, 3);
    take(&mut planned.duration_ns, 2);
    start.until_ns = start.until_ns.min(planned.at_ns + room_ns);
}
