//! Starts repairs for corruption that the scrubber finds, and reports when repairs complete.

use super::Integrity;
use crate::node::context::Context;
use crate::node::integrity::repair_stats::RepairMethod;
use crate::node::storage::applier;

impl Integrity {
    /// Reports a repair begun at startup as complete, once all entries that were committed by then are applied.
    pub(crate) fn end_first_repair(&mut self, node: &mut Context) {
        let applied = node.applied;
        if let Some((means, _)) = self.first_repair.take_if(|(_, commit)| *commit <= applied) {
            node.report_repaired(means);
        }
    }
}

impl Context {
    /// Starts a repair of the WAL or the state file. Both begin with a flush of the store.
    pub(crate) fn on_damaged(&mut self, means: RepairMethod) {
        self.shared.metrics.repairs.found(means, self.shared.platform.clock.now());
        let _ = self.applier.send(applier::Job::Flush);
    }

    /// Records and logs the completion of the repair of kind `means`, if one is in progress.
    pub(crate) fn report_repaired(&self, means: RepairMethod) {
        let clock = &self.shared.platform.clock;
        if let Some(took) = self.shared.metrics.repairs.whole(means, clock.now(), clock.wall()) {
            let (what, by) = means.words();
            tracing::warn!(what, by, ?took, index = self.applied, "storage repair completed");
        }
    }
}
