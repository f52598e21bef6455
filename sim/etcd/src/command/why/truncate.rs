//! Truncates a run just after its failure, to make the many reruns of `why` cheaper.

use mettle_reports::verdict::Finding;
use mettle_scenarios::Plan;
use mettle_scenarios::time::MILLISECOND;

use super::super::shrink::{finding, until};
use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob};

/// Margin after the failure (ns). Some timers depend on the run's duration, so truncating shifts the timing slightly.
const NEAR_NS: u64 = 10 * MILLISECOND;

/// A run that ends just after its failure, or the full run if the truncated one does not reproduce the failure.
pub(super) struct Shorter {
    pub(super) plan: Plan,
    /// Simulated time at which this run detects the failure (ns), if it has one.
    pub(super) shown_ns: Option<u64>,
    /// CPU time of one run, in seconds.
    pub(super) seconds: f64,
}

/// Truncates `plan` after the failure `found`. `seconds` is the CPU time of the full run.
pub(super) fn shorter(
    plan: Plan,
    found: &Finding,
    seconds: f64,
    program: Program,
) -> Result<Shorter, HarnessError> {
    let whole = Shorter { plan, shown_ns: found.at_ns, seconds };
    let Some(end_ns) = found.at_ns.map(|at_ns| at_ns + NEAR_NS) else { return Ok(whole) };
    if end_ns >= whole.plan.duration_ns {
        return Ok(whole);
    }
    let plan = until(&whole.plan, end_ns);
    let (judged, cost) = parent::run_judged(&RunJob::by(program, plan.clone()));
    let judged = judged?;
    let shown = finding(&judged.verdict.findings, &mettle_reports::verdict::Bucket::of(found));
    let shown_ns = shown.and_then(|shown| shown.at_ns).filter(|shown_ns| *shown_ns <= end_ns);
    let seconds = cost.cpu_seconds;
    Ok(if shown_ns.is_some() { Shorter { plan, shown_ns, seconds } } else { whole })
}
