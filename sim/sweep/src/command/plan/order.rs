//! Sorts a plan's faults in causal order, so that each comes after the faults that it waits for.

use std::collections::BTreeMap;

use mettle_scenarios::fault::Trigger;
use mettle_scenarios::plan::PlannedFault;

/// The earliest time at which a fault can start.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Earliest {
    ns: u64,
    /// Length of the dependency chain that leads to the fault. It breaks ties, so that a cause precedes its effect.
    waits: usize,
}

/// Returns each fault with its earliest possible start time (ns), sorted by that time.
pub(super) fn causal(faults: &[PlannedFault]) -> Vec<(u64, &PlannedFault)> {
    let mut known = BTreeMap::new();
    let mut all: Vec<(Earliest, &PlannedFault)> =
        faults.iter().map(|planned| (earliest(faults, planned, &mut known), planned)).collect();
    all.sort_by_key(|(begins, _)| *begins);
    all.into_iter().map(|(begins, planned)| (begins.ns, planned)).collect()
}

/// Returns the fault that `planned` follows, if it is a `[[fault.then]]` step.
pub(super) fn step_before<'p>(
    faults: &'p [PlannedFault],
    planned: &PlannedFault,
) -> Option<&'p PlannedFault> {
    let id = planned.start.as_ref()?.follows?;
    faults.iter().find(|other| other.id == id)
}

/// Computes a fault's earliest start. The recursion terminates because the scenario parser rejects cycles.
fn earliest(
    faults: &[PlannedFault],
    planned: &PlannedFault,
    known: &mut BTreeMap<u32, Earliest>,
) -> Earliest {
    let mut from = Earliest { ns: planned.at_ns, waits: 0 };
    let Some(start) = &planned.start else { return from };
    if let Some(begins) = known.get(&planned.id) {
        return *begins;
    }
    if let Some(before) = step_before(faults, planned) {
        from = earliest(faults, before, known);
        if start.after.is_none() && !before.fault.kind().is_trap() {
            from.ns += before.duration_ns;
        }
    }
    if let Some(Trigger::Fault(name)) = &start.after {
        let named = faults.iter().filter(|other| other.name.as_ref() == Some(name));
        // Ignore repetitions of the named fault that start before this fault begins to wait for it.
        let to_come = named.filter(|other| other.start.is_some() || other.at_ns >= from.ns);
        let first = to_come.map(|other| earliest(faults, other, known)).min();
        from = first.map_or(from, |first| first.max(from));
    }
    let begins = Earliest { ns: from.ns + start.delay_ns, waits: from.waits + 1 };
    known.insert(planned.id, begins);
    begins
}
