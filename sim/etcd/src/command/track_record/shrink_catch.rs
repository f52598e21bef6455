//! Shrinks the first run that catches a bug, for `planted --starts N --shrink`.

use std::time::Instant;

use super::super::bug_search::plan_with;
use super::super::shrink;
use super::checkpoint::{Checkpoint, ShrunkRun};
use super::start::BugSearch;
use crate::console;
use crate::error::HarnessError;

/// Shrinks a bug's first failing run, unless the checkpoint file already has a result.
pub(super) fn shrink_first_catch(
    hunt: &BugSearch<'_>,
    checkpoint: &mut Checkpoint,
) -> Result<(), HarnessError> {
    let measured = checkpoint.measured(hunt.bug);
    let first = measured.starts.values().find_map(|start| start.caught.as_ref());
    let (Some(caught), None) = (first, &measured.small) else { return Ok(()) };
    let plan = plan_with(hunt.bug, hunt.scenario, caught.seed);
    #[allow(clippy::disallowed_methods, reason = "it reports real time")]
    let begin = Instant::now();
    let shrunk = match shrink::of_plan(plan, &caught.checker, hunt.jobs) {
        Ok(shrunk) if hunt.limits.reached().is_none() => shrunk,
        Ok(_) => return Ok(()),
        Err(error) => {
            console::warn(&format!("{} seed {} was not shrunk: {error}", hunt.bug, caught.seed));
            return Ok(());
        }
    };
    let small = ShrunkRun {
        faults: shrunk.smallest.left.faults,
        operations: shrunk.smallest.left.operations,
        complete: shrunk.smallest.complete,
        seconds: begin.elapsed().as_secs_f64(),
        report: shrunk.smallest.report.into(),
    };
    checkpoint.keep_small(hunt.bug, small)
}
