//! The initial run of a shrink, which confirms the failure and records the clients' workload in the plan.

use mettle_checker::CHECKERS;
use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;
use mettle_sweep::child::Cost;

use super::super::recorded::FullRun;
use super::failure::wanted;
use crate::error::HarnessError;
use crate::parent::{self, Judged, Program, RunJob};
use mettle_plans::shrink::Found;
use mettle_plans::shrink::Smallest;

/// Runs the plan. Returns the failure that candidates must preserve, and the plan with its recorded workload. That
/// failure is the first one of `checker`, or the first of all if none is given. `known` is the caller's own run of the
/// plan, which is enough if the workload is recorded already.
pub(super) fn begin(
    plan: Plan,
    checker: Option<&str>,
    known: Option<FullRun>,
    program: Program,
) -> Result<(Bucket, Smallest, Cost), HarnessError> {
    // A workload that is not recorded yet depends on the floor, which says whether the scenario's faults were written.
    let least = if plan.tape.is_none() { plan.floor.clone() } else { Floor::default() };
    let mut plan = Plan { floor: least, dropped: Vec::new(), ..plan };
    let FullRun { verdict, strikes, cost } = match known.filter(|_| plan.tape.is_some()) {
        Some(known) => known,
        None => record(&mut plan, program)?,
    };
    let bucket = Bucket::of(wanted(&verdict, checker)?);
    let found = Found::of(&verdict, strikes, &bucket).unwrap_or_default();
    let plan = Plan { floor: floor(&bucket), ..plan };
    Ok((bucket, Smallest { plan, found }, cost))
}

/// Runs the plan, and stores its workload in it.
fn record(plan: &mut Plan, program: Program) -> Result<FullRun, HarnessError> {
    let mut job = RunJob::by(program, plan.clone());
    job.words.push("--tape".into());
    let (judged, cost) = parent::run_judged(&job);
    let Judged { verdict, strikes, tape, .. } = judged?;
    plan.tape = tape.or(plan.tape.take());
    Ok(FullRun { verdict, strikes, cost })
}

/// Relaxes the required activity, so that the shrunk run passes once the bug is fixed. Only the violated check must
/// still be exercised. Even that is waived for `watch.range`, which may have been exercised only by an event that a
/// correct server does not send.
fn floor(bucket: &Bucket) -> Floor {
    let others = CHECKERS.iter().filter(|name| **name != bucket.checker || **name == "watch.range");
    Floor { not_examined: others.map(|name| (*name).to_owned()).collect(), ..Floor::default() }
}
