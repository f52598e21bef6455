//! Tells a system that can never start, which is a mistake in its file, from one that fails to start in some seeds.

use mettle_scenarios::Plan;

use super::Problem;
use super::runner::Runner;
use crate::holds;
use crate::job::Judged;
use crate::rules::{NO_EXIT, SETUP};

fn has_failed_to_start(judged: &Judged) -> bool {
    let first = judged.verdict.findings.first();
    !judged.has_started && first.is_some_and(|it| [NO_EXIT, SETUP].contains(&it.checker.as_str()))
}

impl Runner {
    /// Passes on the result of a plan, unless the system has not started, and does not with another seed either.
    pub(super) fn require_start(&self, plan: &Plan, judged: Judged) -> Result<Judged, Problem> {
        if self.test.system.rules.settings.is_none() || !has_failed_to_start(&judged) {
            return Ok(judged);
        }
        let other = Plan { seed: plan.seed ^ 1, ..holds::without(plan) };
        if !self.run(&self.job(other)).is_ok_and(|other| has_failed_to_start(&other)) {
            return Ok(judged);
        }
        // The rest of the reason suggests waivers.
        let cause = judged.verdict.findings[0].reason.split("; no fault was injected").next();
        let head = format!("the system cannot start: {}", cause.unwrap_or_default());
        Err(Problem::Error([vec![head], judged.stacks].concat().join("\n  ")))
    }
}
