//! Shrinks the first run that catches a bug, for `planted --starts N --shrink`.

use std::time::Instant;

use super::super::hunt::plan_with;
use super::super::shrink;
use super::kept::{Keeper, Small};
use super::start::Hunt;
use crate::console;
use crate::error::HarnessError;

/// Shrinks a bug's first failing run, unless the checkpoint file already has a result.
pub(super) fn make_small(hunt: &Hunt<'_>, keeper: &mut Keeper) -> Result<(), HarnessError> {
    let measured = keeper.measured(hunt.bug);
    let first = measured.starts.values().find_map(|start| start.caught.as_ref());
    let (Some(caught), None) = (first, &measured.small) else { return Ok(()) };
    let plan = plan_with(hunt.bug, hunt.scenario, caught.seed);
    #[allow(clippy::disallowed_methods, reason = "the page shows real time")]
    let begin = Instant::now();
    let shrunk = match shrink::of_plan(plan, &caught.checker, hunt.jobs) {
        Ok(shrunk) if !hunt.stop.asked() => shrunk,
        Ok(_) => return Ok(()),
        Err(error) => {
            console::warn(&format!("{} seed {} was not shrunk: {error}", hunt.bug, caught.seed));
            return Ok(());
        }
    };
    let small = Small {
        faults: shrunk.left.faults,
        operations: shrunk.left.operations,
        complete: shrunk.complete,
        seconds: begin.elapsed().as_secs_f64(),
        report: shrunk.report.into(),
    };
    keeper.keep_small(hunt.bug, small)
}
