//! Ends the traffic of a swarm's run with a period without faults, so that the availability checks have cases.

use mettle_scenarios::Plan;
use mettle_scenarios::fault::{Fault, ProcessFault};
use mettle_scenarios::needs::{self, Need};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::swarm::Swarm;
use mettle_scenarios::time::MILLISECOND;

use crate::stream::Streams;

/// The share of the traffic's duration that follows the recovery from the last fault. Its share of the operations is
/// higher, because faults block clients.
pub(super) const CHECKED_PERCENT: u64 = 33;

/// Above the number of any other rule.
const FIRST_WINDOW_RULE: u32 = 900;

/// Appends the quiet period, and spreads the same number of operations over the longer traffic.
pub(super) fn append(plan: &mut Plan, swarm: &Swarm, streams: Streams) {
    let faults_ns = plan.duration_ns.max(1);
    // The margin lets a fault that starts late have an effect.
    let healed_ns = faults_ns + faults_ns / 20;
    heal_by(plan, healed_ns);
    let healed_ns = add_windows(plan, swarm, streams, healed_ns);
    let recovered_ns = healed_ns + plan.service.recovery * plan.cluster.election_ms * MILLISECOND;
    plan.duration_ns = recovered_ns
        .div_ceil(100 - CHECKED_PERCENT)
        .saturating_mul(100)
        .next_multiple_of(MILLISECOND);
    let percent = plan.duration_ns.saturating_mul(100) / faults_ns;
    plan.traffic.pace_ns = plan.traffic.pace_ns.saturating_mul(percent) / 100;
    plan.traffic.rate = (plan.traffic.rate * 100).div_ceil(percent);
}

/// Adds the swarm's `hold_window` faults, once a leader has been elected after `healed_ns`. Returns when all are over.
fn add_windows(plan: &mut Plan, swarm: &Swarm, streams: Streams, healed_ns: u64) -> u64 {
    // Its peers must stay undisturbed for long after such a fault, as in `fault_rules::with_witnesses`.
    let has_operator = plan.faults.iter().any(|it| matches!(it.fault, Fault::Maintenance(_)));
    let needs_witness = |it: &PlannedFault| needs::of(it.fault.kind()).contains(&Need::Witness);
    if !has_operator && plan.faults.iter().any(needs_witness) {
        return healed_ns;
    }
    let from_ns = healed_ns + 3 * plan.cluster.election_ms * MILLISECOND;
    let rules = swarm.windows(plan.members, from_ns, &plan.traffic, &streams);
    let Some(end_ns) = rules.iter().map(|it| it.at.max_ns + it.lasts.max_ns).max() else {
        return healed_ns;
    };
    for (number, rule) in (FIRST_WINDOW_RULE..).zip(&rules) {
        super::expand(number, rule, end_ns, streams, &mut plan.faults);
    }
    plan.faults.sort_by_key(|fault| (fault.at_ns, fault.id));
    for fault in plan.faults.iter_mut().filter(|it| super::rule_of(it.id) >= FIRST_WINDOW_RULE) {
        end_by(fault, end_ns);
    }
    end_ns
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
