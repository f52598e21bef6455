//! Workload reductions: remove operations, clients and watches from a plan's recorded workload.

use std::ops::Range;

use mettle_scenarios::Plan;
use mettle_scenarios::tape::Tape;

use super::super::search::{Part, Smallest};
use super::time::{shown_by, until};

fn tape(from: &Smallest) -> Option<&Tape> {
    from.plan.tape.as_ref()
}

/// Returns the plan with `change` applied to its recorded workload, or `None` if it has none.
fn with(from: &Smallest, change: impl FnOnce(&mut Tape)) -> Option<Plan> {
    let mut plan = from.plan.clone();
    change(plan.tape.as_mut()?);
    Some(plan)
}

/// The recorded operations, in call order.
pub(in super::super) struct Steps;

impl Part for Steps {
    fn count(&self, from: &Smallest) -> usize {
        tape(from).map_or(0, |tape| tape.steps.len())
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        with(from, |tape| drop(tape.steps.drain(places)))
    }
}

/// Ends the plan when the failure is detected, and retains only the operations of the last `reach_ns` before that.
pub(in super::super) fn recent(from: &Smallest, reach_ns: u64) -> Option<Plan> {
    let plan = &from.plan;
    let end_ns = shown_by(from).unwrap_or(u64::MAX).min(plan.duration_ns);
    let since_ns = end_ns.saturating_sub(reach_ns);
    let mut plan = until(plan, end_ns);
    plan.tape.as_mut()?.steps.retain(|step| step.at_ns >= since_ns);
    Some(plan)
}

/// Retains at most `most` operations, sampled evenly from the recorded workload.
pub(in super::super) fn sparse(from: &Smallest, most: usize) -> Option<Plan> {
    with(from, |tape| {
        let stride = tape.steps.len().div_ceil(most).max(1);
        tape.steps = std::mem::take(&mut tape.steps).into_iter().step_by(stride).collect();
    })
}

/// The clients. Removing one removes all its operations.
pub(in super::super) struct Clients;

impl Clients {
    fn numbers(tape: &Tape) -> Vec<u16> {
        let mut numbers: Vec<u16> = tape.steps.iter().map(|step| step.name.client).collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }
}

impl Part for Clients {
    fn count(&self, from: &Smallest) -> usize {
        tape(from).map_or(0, |tape| Clients::numbers(tape).len())
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        with(from, |tape| {
            let removed = Clients::numbers(tape)[places].to_vec();
            tape.steps.retain(|step| !removed.contains(&step.name.client));
        })
    }
}

/// The recorded watches, in start order.
pub(in super::super) struct Watches;

impl Part for Watches {
    fn count(&self, from: &Smallest) -> usize {
        tape(from).map_or(0, |tape| tape.watches.len())
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        with(from, |tape| drop(tape.watches.drain(places)))
    }
}

/// The scheduled open-loop requests that were skipped in the recording, because too many were in flight.
pub(in super::super) struct Skipped;

impl Part for Skipped {
    fn count(&self, from: &Smallest) -> usize {
        tape(from).map_or(0, |tape| tape.skipped.len())
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        with(from, |tape| drop(tape.skipped.drain(places)))
    }
}
