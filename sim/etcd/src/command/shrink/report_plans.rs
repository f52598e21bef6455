//! Chooses the plans to try for the final report.

use mettle_reports::verdict::Bucket;

use mettle_plans::shrink::LONG_CONVERGE_NS;
use mettle_plans::shrink::Smallest;

/// Returns the plans to try for the report, in order:
///
/// 1. The smallest plan with the original converge deadline, which the members need once the bug is fixed.
/// 2. The same plan with a short deadline, unless the failure is non-convergence. Members that never converge use up
///    the whole deadline, so the first run may exceed the time limit.
/// 3. The larger fallback plans of `fallbacks`, ending with the one that is known to fail.
pub(super) fn plans(
    mut fallbacks: Vec<Smallest>,
    converge_ns: u64,
    bucket: &Bucket,
) -> Vec<Smallest> {
    let within = |converge_ns: u64| {
        let mut smallest = fallbacks[0].clone();
        smallest.plan.converge_ns = converge_ns;
        smallest
    };
    let short_ns = fallbacks[0].plan.converge_ns.min(LONG_CONVERGE_NS);
    let hasty = (bucket.checker != "converge").then(|| within(short_ns));
    let mut plans = vec![within(converge_ns)];
    let known = fallbacks.pop();
    for further in hasty.into_iter().chain(fallbacks) {
        if !plans.contains(&further) {
            plans.push(further);
        }
    }
    plans.extend(known);
    plans
}

#[cfg(test)]
mod tests {
    use mettle_scenarios::Plan;
    use mettle_scenarios::time::SECOND;

    use super::*;
    use mettle_plans::shrink::Found;
    use mettle_plans::shrink::defaults;

    /// Returns the seed and the converge deadline (s) of each plan to try.
    fn tried(seeds: &[u64], checker: &str) -> Vec<(u64, u64)> {
        let smallest = |seed: &u64| Smallest {
            plan: Plan { seed: *seed, converge_ns: 60 * SECOND, ..defaults(1) },
            found: Found::default(),
        };
        let bucket = Bucket { checker: checker.to_owned(), clause: String::new() };
        let all = plans(seeds.iter().map(smallest).collect(), 60 * SECOND, &bucket);
        all.iter().map(|it| (it.plan.seed, it.plan.converge_ns / SECOND)).collect()
    }

    #[test]
    fn the_smallest_plan_is_tried_with_less_time_before_a_larger_one() {
        assert_eq!(tried(&[3, 2, 1], "x"), [(3, 60), (3, 10), (2, 60), (1, 60)]);
        assert_eq!(tried(&[3, 1], "converge"), [(3, 60), (1, 60)]);
        assert_eq!(tried(&[3], "x"), [(3, 60), (3, 10), (3, 60)], "the known plan is the last");
    }
}
