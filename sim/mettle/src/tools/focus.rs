//! The first reductions of a run whose history is wrong: they keep only the operations around those that it cites.
//!
//! A busy client calls an operation later than planned, so removing one would move all that follow. Each is therefore
//! pinned to the time at which it was called.

use std::collections::{BTreeMap, VecDeque};

use mettle_plans::shrink::until;
use mettle_reports::verdict::Finding;
use mettle_scenarios::Plan;
use mettle_scenarios::time::{MILLISECOND, SECOND};

use crate::job::{Judged, PlannedCall};

/// How long before the first cited call the kept ones may end (ns), and how many of each client's first calls stay too.
/// Those fill the caches of its connection, without which the later ones are slower.
const REACHES: [(u64, usize); 7] =
    [(0, 0), (0, 1), (0, 4), (SECOND / 4, 0), (SECOND / 4, 4), (2 * SECOND, 0), (u64::MAX, 0)];

/// Returns smaller plans, the smallest first.
pub(super) fn candidates(plan: &Plan, judged: &Judged, finding: &Finding) -> Vec<Plan> {
    let cited = judged.calls.iter().filter(|call| finding.records.contains(&call.id));
    let Some((first_ns, found_ns)) = cited.map(|call| call.time.start).min().zip(finding.at_ns)
    else {
        return Vec::new();
    };
    let end_ns = (found_ns.saturating_sub(judged.origin_ns) + 1)
        .next_multiple_of(MILLISECOND)
        .min(plan.duration_ns);
    let candidate = |(reach_ns, warm_up): (u64, usize)| {
        let mut calls: BTreeMap<u16, VecDeque<(bool, &PlannedCall)>> = BTreeMap::new();
        for call in &judged.calls {
            let own = calls.entry(call.client).or_default();
            own.push_back((
                own.len() < warm_up || first_ns.saturating_sub(reach_ns) <= call.time.end,
                call,
            ));
        }
        let mut plan = plan.clone();
        let steps = &mut plan.tape.as_mut()?.steps;
        steps.retain_mut(|step| {
            let call = calls.get_mut(&step.name.client).and_then(VecDeque::pop_front);
            let Some((true, call)) = call else { return false };
            step.at_ns = call.time.start - judged.origin_ns;
            true
        });
        steps.sort_by_key(|step| (step.at_ns, step.name));
        Some(until(&plan, end_ns))
    };
    let mut plans: Vec<Plan> = REACHES.into_iter().filter_map(candidate).collect();
    plans.dedup();
    plans
}
