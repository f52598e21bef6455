//! Time reductions: end the traffic earlier, and shorten idle gaps and fault durations.

use std::ops::Range;

use mettle_scenarios::Plan;
use mettle_scenarios::time::MILLISECOND;

use super::super::search::{Part, Smallest};

/// Gaps and fault durations up to this length are not shortened further (ns).
const SHORT_NS: u64 = 50 * MILLISECOND;

/// The lower limit for a gap that ends with a fault (ns). A fault this soon after a write can fire before the fsync,
/// so no other operations are needed to keep the disk busy.
const PROMPT_NS: u64 = 5 * MILLISECOND;

/// Returns the time at which the failure was detected, rounded up to the next millisecond (ns), if it has one.
pub(in super::super) fn shown_by(smallest: &Smallest) -> Option<u64> {
    Some((smallest.found.at_ns? / MILLISECOND + 1) * MILLISECOND)
}

/// Returns the plan with its traffic ending at `duration_ns`, and all later faults and operations removed.
pub fn until(plan: &Plan, duration_ns: u64) -> Plan {
    let mut plan = plan.clone();
    plan.duration_ns = duration_ns;
    plan.faults.retain(|fault| fault.at_ns < duration_ns);
    for start in plan.faults.iter_mut().filter_map(|fault| fault.start.as_mut()) {
        start.until_ns = start.until_ns.min(duration_ns);
    }
    if let Some(tape) = &mut plan.tape {
        tape.steps.retain(|step| step.at_ns < duration_ns);
        tape.skipped.retain(|start| start.at_ns < duration_ns);
    }
    plan
}

/// The idle gaps between the start times of consecutive faults and operations. Reducing one halves it.
pub(in super::super) struct Gaps;

impl Gaps {
    /// Returns the gaps that are long enough to shorten, from the start of the run to the end of the traffic.
    fn all(plan: &Plan) -> Vec<Range<u64>> {
        let steps = plan.tape.iter().flat_map(|tape| &tape.steps).map(|step| step.at_ns);
        let mut begins: Vec<u64> = plan.faults.iter().map(|fault| fault.at_ns).collect();
        begins.extend(steps.chain([0, plan.duration_ns]));
        begins.sort_unstable();
        let gaps = begins.windows(2).map(|ends| ends[0]..ends[1]);
        let short_ns = |gap: &Range<u64>| {
            let ends_with_fault = plan.faults.iter().any(|fault| fault.at_ns == gap.end);
            if ends_with_fault { PROMPT_NS } else { SHORT_NS }
        };
        gaps.filter(|gap| gap.end - gap.start > short_ns(gap)).collect()
    }
}

impl Part for Gaps {
    fn count(&self, from: &Smallest) -> usize {
        Gaps::all(&from.plan).len()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        let mut plan = from.plan.clone();
        // Go from last to first, so that shortening a gap does not move those still to be processed.
        for gap in Gaps::all(&from.plan)[places].iter().rev() {
            let cut_ns = (gap.end - gap.start) / 2 / MILLISECOND * MILLISECOND;
            let earlier = |at_ns: &mut u64| {
                if *at_ns >= gap.end {
                    *at_ns -= cut_ns;
                }
            };
            earlier(&mut plan.duration_ns);
            for fault in &mut plan.faults {
                earlier(&mut fault.at_ns);
                if let Some(start) = &mut fault.start {
                    earlier(&mut start.until_ns);
                }
            }
            if let Some(tape) = &mut plan.tape {
                tape.steps.iter_mut().for_each(|step| earlier(&mut step.at_ns));
                tape.watches.iter_mut().for_each(|watch| earlier(&mut watch.at_ns));
                tape.skipped.iter_mut().for_each(|start| earlier(&mut start.at_ns));
            }
        }
        Some(plan)
    }
}

/// The durations of long faults. Reducing one halves it.
pub(in super::super) struct FaultTimes;

impl FaultTimes {
    fn places(plan: &Plan) -> Vec<usize> {
        let long = |place: &usize| plan.faults[*place].duration_ns > SHORT_NS;
        (0..plan.faults.len()).filter(long).collect()
    }
}

impl Part for FaultTimes {
    fn count(&self, from: &Smallest) -> usize {
        FaultTimes::places(&from.plan).len()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        let mut plan = from.plan.clone();
        for place in &FaultTimes::places(&from.plan)[places] {
            let lasts = &mut plan.faults[*place].duration_ns;
            *lasts = (*lasts / 2).next_multiple_of(MILLISECOND);
        }
        Some(plan)
    }
}
