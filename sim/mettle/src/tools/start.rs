//! Tells a system that can never start, which is a mistake in its file, from one that fails to start in some seeds.

use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;

use super::Problem;
use super::runner::Runner;
use crate::job::Judged;

impl Runner {
    /// Passes on the result of a plan, unless the system has not started, and does not with another seed and without
    /// faults either.
    pub(super) fn require_start(&self, plan: &Plan, judged: Judged) -> Result<Judged, Problem> {
        if self.test.system.rules.settings.is_none() || !judged.has_failed_to_start {
            return Ok(judged);
        }
        let (seed, floor) = (plan.seed ^ 1, Floor::default());
        let other = self.run(&self.job(Plan {
            seed,
            floor,
            boot: None,
            faults: Vec::new(),
            ..plan.clone()
        }));
        let Some(other) = other.ok().filter(|other| other.has_failed_to_start) else {
            return Ok(judged);
        };
        let first = &other.verdict.findings[0];
        let head = format!(
            "the system never serves: {}",
            other.verdict.with_names(&first.reason, first.fatal_message.as_deref())
        );
        Err(Problem::Error([vec![head], other.excerpt.details].concat().join("\n  ")))
    }
}
