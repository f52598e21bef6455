//! Checks that an idle cluster with automatic compaction compacts up to its current revision.

use super::{Phase, Progress, Stage, Step};
use crate::workload::retention::{forgets, kept_ns};

pub(super) const PHASE: Phase =
    Phase { stage: Stage::Converged, run: |progress| Box::pin(run(progress)) };

async fn run(progress: &mut Progress<'_>) -> Step {
    let run = progress.attempt.run;
    if let Some(kept_ns) = kept_ns(run) {
        let compacted = progress.clients().spawn(forgets(run.clone(), kept_ns));
        compacted.await.expect("a phase is not cancelled");
    }
    Ok(None)
}
