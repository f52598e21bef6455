//! Finds the time at which a failure became inevitable, and the faults that caused it.
//!
//! The plan is rerun many times. Each rerun is identical to the recorded run up to a chosen time, and is then
//! reseeded ([`Fork`](mettle_world::stream::Fork)). The failure counts as inevitable from the earliest time at which all such
//! continuations ("futures") fail the same way.
//!
//! A continuation injects no further faults, and a drill takes no further step. Otherwise a run with many faults would
//! fail in every continuation, and the result would always be time zero.
//!
//! Network, disk and restart latencies vary, and so do elections after a restart.
//! Client operations keep their start times, which is precise enough.

mod bisect;
mod cause;
mod faults;
mod timing;

use std::cell::RefCell;

use mettle_scenarios::Plan;

use crate::shrink::FaultActivation;
use bisect::Sample;
pub use cause::{AnalyzedFault, Before, Cause};

/// Fraction of the time limit for the bisection over time. The rest is for analyzing the faults.
const INSTANT_SHARE: f64 = 0.5;

/// Number of continuations for a quick bisection step.
const FEW: usize = 3;

/// Runs reseeded continuations of a plan, within a time limit.
pub trait Continuations {
    /// The error of a run that has no verdict.
    type Error;

    /// Returns the number of continuations in a full sample.
    fn number(&self) -> usize;

    /// Runs the first `futures` continuations from `at_ns`, and counts those that fail the same way. May stop once
    /// `goes_on` rejects a result. Returns `None` if time ran out.
    fn count(
        &mut self,
        plan: &Plan,
        at_ns: u64,
        futures: usize,
        goes_on: fn(bool) -> bool,
    ) -> Result<Option<u64>, Self::Error>;

    /// Returns whether this fraction of the time limit is used up.
    fn is_over(&self, share: f64) -> bool;
}

/// Analyzes a run whose failure was detected at `end_ns`.
pub fn analyze<C: Continuations>(
    plan: &Plan,
    strikes: &[FaultActivation],
    end_ns: u64,
    runs: &mut C,
) -> Result<Cause, C::Error> {
    let shared = RefCell::new(runs);
    let mut instant = bisect::earliest(
        end_ns,
        |at_ns, asked| all_fail(*shared.borrow_mut(), plan, at_ns, asked),
        || shared.borrow().is_over(INSTANT_SHARE),
    )?;
    let runs = shared.into_inner();
    let before = match instant.before_ns {
        Some(at_ns) => {
            Some(Before { at_ns, failing: runs.count(plan, at_ns, runs.number(), |_| true)? })
        }
        None => None,
    };
    let futures = size(runs, instant.asked) as u64;
    // If most runs fail without any fault, the few passes are chance, and so is the moment.
    if before.is_some_and(|it| it.at_ns == 0 && it.failing > Some(runs.number() as u64 / 2)) {
        instant.certain_ns = Some(0);
    }
    // A fault that starts in the millisecond in which the failure rate jumps from none to all has already been compared.
    let jump_ns = before
        .zip(instant.certain_ns)
        .filter(|(before, certain_ns)| {
            before.failing == Some(0) && certain_ns - before.at_ns <= bisect::NEAR_NS
        })
        .map_or(u64::MAX, |(before, _)| before.at_ns);
    // If the failure never became inevitable, analyze the faults at the time of its detection.
    let (faults, not_asked) =
        faults::asked(plan, strikes, instant.certain_ns.unwrap_or(end_ns), jump_ns, runs)?;
    Ok(Cause {
        certain_ns: instant.certain_ns,
        futures,
        before,
        faults,
        not_asked,
        is_cut_short: runs.is_over(1.0),
    })
}

fn size(runs: &impl Continuations, sample: Sample) -> usize {
    match sample {
        Sample::Few => runs.number().min(FEW),
        Sample::All => runs.number(),
    }
}

/// Returns whether every sampled continuation from `at_ns` fails the same way, or `None` if time ran out.
fn all_fail<C: Continuations>(
    runs: &mut C,
    plan: &Plan,
    at_ns: u64,
    sample: Sample,
) -> Result<Option<bool>, C::Error> {
    let futures = size(runs, sample);
    Ok(runs.count(plan, at_ns, futures, |fails| fails)?.map(|failing| failing == futures as u64))
}
