//! Starts repairs for corruption that the scrubber finds, and reports when repairs complete.

use super::EventLoop;
use crate::node::applier;
use crate::node::repairs::Means;

impl EventLoop {
    /// Starts a repair of the WAL or the state file. Both begin with a flush of the store.
    pub(super) fn on_damaged(&mut self, means: Means) {
        self.shared.metrics.repairs.found(means, self.shared.platform.clock.now());
        if means == Means::LogCut {
            self.cutting.damaged();
        }
        let _ = self.applier.send(applier::Job::Flush);
    }

    /// Completes the startup repair once the applied index has reached the commit index at startup.
    pub(super) fn end_first_repair(&mut self) {
        let applied = self.applied;
        if let Some((means, _)) = self.first_repair.take_if(|(_, commit)| *commit <= applied) {
            self.report_repaired(means);
        }
    }

    /// Records and logs the completion of the repair of kind `means`, if one is in progress.
    pub(super) fn report_repaired(&self, means: Means) {
        let clock = &self.shared.platform.clock;
        if let Some(took) = self.shared.metrics.repairs.whole(means, clock.now(), clock.wall()) {
            let (what, by) = means.words();
            tracing::warn!(what, by, ?took, index = self.applied, "storage repair completed");
        }
    }
}
