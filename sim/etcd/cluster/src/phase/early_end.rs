//! Ends a run with its traffic, if its plan asks for that. Most bugs that a fault reveals show while it lasts.

use mettle_scenarios::kinds::shipped::EARLY_END;

use super::{Phase, Progress, Stage, Step};
use crate::context::ledger::Effect;
use crate::outcome::Convergence;

pub(super) const PHASE: Phase =
    Phase { stage: Stage::Healed, run: |progress| Box::pin(std::future::ready(end(progress))) };

#[allow(clippy::unnecessary_wraps, reason = "every phase returns a step")]
fn end(progress: &Progress<'_>) -> Step {
    let run = progress.attempt.run;
    let mut result = None;
    for request in run.spec.faults.iter().filter(|planned| planned.fault.word() == EARLY_END.name) {
        run.ledger.effect(request.id, Effect::Seen);
        let reason =
            "`early_end` skips the quiet period, the recovery, the lengths of the logs, and all later tests".to_owned();
        result = Some(Convergence::NotOwed { reason });
    }
    Ok(result)
}
