//! Moves a plan's faults in time, to make room for a setup or a quiet period, and tells when a run learns of each.

use std::ops::Range;

use mettle_scenarios::Plan;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::{LONGEST_NS, MILLISECOND, SECOND};

use crate::holds::is_hold;

/// A run learns of its faults in steps of this length, from the start of its traffic (ns). So two plans that differ only
/// in later faults make the same run until then, and can share a snapshot.
pub(crate) const STEP_NS: u64 = 100 * MILLISECOND;

/// Returns the time from which a run must know of a fault (ns). That of a later step is that of the first.
pub(crate) fn needed_ns(plan: &Plan, planned: &PlannedFault) -> u64 {
    let earlier = |it: &&PlannedFault| {
        let id = it.start.as_ref()?.follows?;
        plan.faults.iter().find(|other| other.id == id)
    };
    // The limit ends a cycle in a plan that was edited by hand.
    let steps = std::iter::successors(Some(planned), earlier).take(plan.faults.len());
    steps.fold(planned.at_ns, |at_ns, step| at_ns.min(step.at_ns))
}

/// Returns what a run knows of its plan just before `at_ns`, which counts from the start of its traffic.
pub(crate) fn known_before(plan: &Plan, at_ns: u64) -> Plan {
    let end_ns = at_ns.next_multiple_of(STEP_NS);
    let mut known = plan.clone();
    known.faults.retain(|planned| is_hold(planned) || needed_ns(plan, planned) < end_ns);
    known
}

/// Returns the time until which two plans make the same run, if they differ only in their faults (ns).
pub(crate) fn same_until(one: &Plan, other: &Plan) -> Option<u64> {
    let only_in = |plan: &Plan, other: &Plan| {
        let own = plan.faults.iter().filter(|planned| !other.faults.contains(planned));
        own.map(|planned| needed_ns(plan, planned)).min()
    };
    let first_ns = only_in(one, other).into_iter().chain(only_in(other, one)).min()?;
    let at_ns = first_ns - first_ns % STEP_NS;
    (at_ns > 0 && known_before(one, at_ns) == known_before(other, at_ns)).then_some(at_ns)
}

/// Returns the maximum length of a quiet period. It always outlasts the time to recover (ns).
fn quiet_max_ns(recovery_ns: u64) -> u64 {
    (120 * SECOND).max(recovery_ns + 60 * SECOND)
}

/// Makes everything in the plan happen `by_ns` later.
pub(crate) fn delay(plan: &mut Plan, by_ns: u64) {
    plan.duration_ns += by_ns;
    for planned in &mut plan.faults {
        planned.at_ns += by_ns;
        if let Some(start) = &mut planned.start {
            start.until_ns += by_ns;
        }
    }
    for step in plan.tape.iter_mut().flat_map(|tape| &mut tape.steps) {
        step.at_ns += by_ns;
    }
}

/// Returns the time that a steady cluster needs to show a series of refusals or a timeout (ns).
pub(crate) fn steady_ns(plan: &Plan, recovery_ns: u64) -> u64 {
    recovery_ns + plan.traffic.deadline_ns
}

/// Returns the time that a cluster needs to start or recover, and then to be checked (ns).
fn check_ns(plan: &Plan, recovery_ns: u64) -> u64 {
    SECOND + recovery_ns + steady_ns(plan, recovery_ns)
}

/// Adds a period without faults before the others, and returns it.
pub(crate) fn prepend_quiet(plan: &mut Plan, recovery_ns: u64) -> Range<u64> {
    let quiet_ns = check_ns(plan, recovery_ns)
        .min(quiet_max_ns(recovery_ns))
        .min(LONGEST_NS - plan.duration_ns);
    delay(plan, quiet_ns);
    0..quiet_ns
}

/// Adds a period without faults after the others, and returns it. They must end with the traffic that the plan has.
pub(crate) fn append_quiet(plan: &mut Plan, recovery_ns: u64) -> Range<u64> {
    let start_ns = plan.duration_ns;
    // A fault explains errors for as long again as it has lasted.
    let explains_until = |it: &PlannedFault| {
        it.start.as_ref().map_or(it.at_ns, |start| start.until_ns + start.delay_ns)
            + 2 * it.duration_ns
    };
    let end_ns = plan.faults.iter().map(explains_until).fold(start_ns, u64::max)
        + check_ns(plan, recovery_ns);
    plan.duration_ns = end_ns
        .min(start_ns + quiet_max_ns(recovery_ns))
        .next_multiple_of(MILLISECOND)
        .min(LONGEST_NS);
    start_ns..plan.duration_ns
}
