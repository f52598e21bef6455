//! Fault reductions: remove faults, and replace triggers and symbolic targets with fixed times and members.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use mettle_scenarios::Plan;
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::fault::{Group, Link, Target, Trigger};
use mettle_scenarios::kinds::shipped::shapes_the_end;
use mettle_scenarios::plan::PlannedFault;

use super::super::FaultActivation;
use super::super::search::{Part, Smallest};
use crate::planner::directed_tests;

/// Returns the ids of a plan's faults and directed tests. The action `epilogue` is neither: it only selects tests.
pub fn fault_ids(plan: &Plan) -> Vec<u32> {
    let tests = directed_tests(plan).into_iter().map(DirectedTest::id);
    let faults = plan.faults.iter().filter(|it| !shapes_the_end(it.fault.word()));
    faults.map(|fault| fault.id).chain(tests).collect()
}

/// The faults and directed tests of a plan.
pub(in super::super) struct Faults;

impl Part for Faults {
    fn count(&self, from: &Smallest) -> usize {
        fault_ids(&from.plan).len()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        Some(without(&from.plan, &fault_ids(&from.plan)[places]))
    }
}

/// The kinds of fault in a plan, the most frequent first. Removing one removes all its faults.
pub(in super::super) struct FaultKinds;

impl FaultKinds {
    fn groups(plan: &Plan) -> Vec<Vec<u32>> {
        let mut by_kind = BTreeMap::<&str, Vec<u32>>::new();
        for planned in plan.faults.iter().filter(|planned| !shapes_the_end(planned.fault.word())) {
            by_kind.entry(planned.fault.word()).or_default().push(planned.id);
        }
        let mut groups: Vec<_> = by_kind.into_values().collect();
        groups.sort_by_key(|ids| Reverse(ids.len()));
        groups
    }
}

impl Part for FaultKinds {
    fn count(&self, from: &Smallest) -> usize {
        FaultKinds::groups(&from.plan).len()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        Some(without(&from.plan, &FaultKinds::groups(&from.plan)[places].concat()))
    }
}

/// Returns the plan with only the last `kept` of the faults that fired before the failure.
pub(in super::super) fn latest_faults(from: &Smallest, kept: usize) -> Plan {
    let found_ns = from.found.at_ns.unwrap_or(u64::MAX);
    let mut strikes: Vec<_> =
        from.found.strikes.iter().filter(|strike| strike.start_ns <= found_ns).collect();
    strikes.sort_by_key(|strike| Reverse(strike.start_ns));
    let mut ids = fault_ids(&from.plan);
    strikes.retain(|strike| ids.contains(&strike.id));
    ids.retain(|id| strikes.iter().take(kept).all(|strike| strike.id != *id));
    without(&from.plan, &ids)
}

/// Faults that did not fire in the last run.
pub(in super::super) struct UnfiredFaults;

impl UnfiredFaults {
    fn ids(from: &Smallest) -> impl Iterator<Item = u32> {
        let struck = |id: u32| from.found.strikes.iter().any(|strike| strike.id == id);
        fault_ids(&from.plan).into_iter().filter(move |id| !struck(*id))
    }
}

impl Part for UnfiredFaults {
    fn count(&self, from: &Smallest) -> usize {
        UnfiredFaults::ids(from).count()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        let ids: Vec<u32> =
            UnfiredFaults::ids(from).skip(places.start).take(places.len()).collect();
        Some(without(&from.plan, &ids))
    }
}

/// Faults whose start time or target is resolved at run time. Reducing one keeps the fault, but pins it to the time and
/// members of the last run.
pub(in super::super) struct UnpinnedFaults;

impl UnpinnedFaults {
    /// Returns the index and the pinned form of each fault that is not pinned yet.
    fn closed(from: &Smallest) -> Vec<(usize, PlannedFault)> {
        let faults = from.plan.faults.iter().enumerate();
        let closed = faults.filter_map(|(place, fault)| {
            let strike = from.found.strikes.iter().find(|strike| strike.id == fault.id)?;
            let closed = closed(fault, strike, from.plan.members);
            (closed != *fault).then_some((place, closed))
        });
        closed.collect()
    }
}

impl Part for UnpinnedFaults {
    fn count(&self, from: &Smallest) -> usize {
        UnpinnedFaults::closed(from).len()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        let mut plan = from.plan.clone();
        for (place, fault) in &UnpinnedFaults::closed(from)[places] {
            plan.faults[*place] = fault.clone();
        }
        sort(&mut plan);
        Some(plan)
    }
}

/// Pins a fault to the start time and the members that `strike` recorded.
fn closed(fault: &PlannedFault, strike: &FaultActivation, members: u32) -> PlannedFault {
    let target = target(&strike.target, members).unwrap_or(fault.target);
    // A fault fires slightly after its planned time. One without a trigger keeps the planned time, or it would drift
    // later with each run.
    let at_ns = if fault.start.is_some() { strike.start_ns } else { fault.at_ns };
    PlannedFault { at_ns, start: None, target, ..fault.clone() }
}

/// Converts a list of affected members (`m1`, `m1 m2`, `m1 -> m2`) to a target. Returns `None` if the scenario syntax
/// cannot express it.
fn target(struck: &str, members: u32) -> Option<Target> {
    let groups = |text: &str| -> Option<Vec<Group>> {
        text.split_whitespace().map(|word| word.parse().ok()).collect()
    };
    if let Some((from, to)) = struck.split_once(" -> ") {
        let ([from], [to]) = (&groups(from)?[..], &groups(to)?[..]) else { return None };
        return Some(Target::Link(Link { from: *from, to: *to }));
    }
    match groups(struck)?[..] {
        [one] => Some(Target::Group(one)),
        [_, ..] if groups(struck)?.len() == members as usize => Some(Target::Group(Group::All)),
        [one, other] => Some(Target::Both([one, other])),
        _ => None,
    }
}

/// Removes the faults and directed tests with these ids. A step that followed a removed fault then follows that fault's
/// predecessor.
pub fn without(plan: &Plan, ids: &[u32]) -> Plan {
    let mut plan = plan.clone();
    let tests = directed_tests(&plan).into_iter().filter(|test| !ids.contains(&test.id()));
    (plan.directed_tests, plan.service.trials) = (Some(tests.collect()), false);
    let all = std::mem::take(&mut plan.faults);
    let (removed, mut left): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|fault| ids.contains(&fault.id));
    let before = |id: u32| {
        let fault = removed.iter().find(|fault| fault.id == id)?;
        Some(fault.start.as_ref().and_then(|start| start.follows))
    };
    let names: Vec<String> = left.iter().filter_map(|fault| fault.name.clone()).collect();
    for fault in &mut left {
        let Some(start) = &mut fault.start else { continue };
        while let Some(followed) = start.follows.and_then(before) {
            start.follows = followed;
        }
        if matches!(&start.after, Some(Trigger::Fault(name)) if !names.contains(name)) {
            start.after = None;
        }
        if start.follows.is_none() && start.after.is_none() {
            fault.at_ns += start.delay_ns;
            fault.start = None;
        }
    }
    plan.faults = left;
    sort(&mut plan);
    plan
}

/// Restores the canonical order of a plan's faults.
fn sort(plan: &mut Plan) {
    plan.faults.sort_by_key(|fault| (fault.at_ns, fault.id));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn affected_members_convert_to_a_target() {
        for (struck, is) in
            [("m2", "m2"), ("m1 m3", "m1 and m3"), ("m1 m2 m3", "all"), ("m1 -> m3", "m1->m3")]
        {
            assert_eq!(target(struck, 3).unwrap().to_string(), is);
        }
        assert_eq!(target("m1 -> m2 m3", 3), None, "no scenario can express this target");
        assert_eq!(target("m1 m2 m3", 5), None);
    }
}
