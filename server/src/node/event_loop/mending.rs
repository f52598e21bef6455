//! Mends what the scrubber finds, and says when the member is whole again.

use super::EventLoop;
use crate::node::applier;
use crate::node::repairs::Means;

impl EventLoop {
    /// The scrubber has found damage. Either repair begins with a durable state.
    pub(super) fn on_damaged(&mut self, means: Means) {
        self.shared.metrics.repairs.found(means, self.shared.platform.clock.now());
        if means == Means::LogCut {
            self.cutting.damaged();
        }
        let _ = self.applier.send(applier::Job::Flush);
    }

    /// A repair at the start ends when the state has every entry that the log then knew to be committed.
    pub(super) fn end_first_repair(&mut self) {
        let applied = self.applied;
        if let Some((means, _)) = self.first_repair.take_if(|(_, commit)| *commit <= applied) {
            self.tell_whole(means);
        }
    }

    /// Ends the repair by this means, if one is under way.
    pub(super) fn tell_whole(&self, means: Means) {
        let clock = &self.shared.platform.clock;
        if let Some(took) = self.shared.metrics.repairs.whole(means, clock.now(), clock.wall()) {
            let (what, by) = means.words();
            tracing::warn!(what, by, ?took, index = self.applied, "the member is whole again");
        }
    }
}
