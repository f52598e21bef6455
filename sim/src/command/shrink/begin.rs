//! The run that a search begins with: it fails, and its plan says what every client does.

use mettle_checker::CHECKERS;
use mettle_reports::verdict::Bucket;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;

use super::found::{Found, wanted};
use super::search::Smallest;
use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob};

/// Runs the plan, and says what it is that a smaller one has to keep: the first thing that was found,
/// or the first that this checker found.
pub(super) fn begin(
    plan: Plan,
    checker: Option<&str>,
    program: Program,
) -> Result<(Bucket, Smallest), HarnessError> {
    let plan = Plan { floor: Floor::default(), dropped: Vec::new(), ..plan };
    let mut job = RunJob::by(program, plan.clone());
    job.words.push("--tape".into());
    let mut judged = parent::run_judged(&job).0?;
    let taped = Plan { tape: judged.tape.take().or(plan.tape), ..plan };
    let bucket = wanted(&judged.verdict, checker)?.bucket();
    let found = Found::of(judged, &bucket).unwrap_or_default();
    let plan = Plan { floor: floor(&bucket), ..taped };
    Ok((bucket, Smallest { plan, found }))
}

/// Too little can happen in no candidate: the smallest run is there for one guarantee, and once that is
/// kept it passes. That guarantee still has to look at something; but the only event that `watch.range` saw may be one
/// that must not come.
fn floor(bucket: &Bucket) -> Floor {
    let others = CHECKERS.iter().filter(|name| **name != bucket.checker || **name == "watch.range");
    Floor { not_examined: others.map(|name| (*name).to_owned()).collect(), ..Floor::default() }
}
