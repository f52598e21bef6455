//! Shows a guest's threads to a debugger.

use super::Guest;
use crate::error::Result;
use crate::snapshot::{Snapshot, ThreadId, ThreadState};
use crate::tracee::{Debugger, Traps};

impl Guest {
    /// Returns the registers of all threads. That changes nothing, not even which thread is loaded.
    pub fn snapshot(&self) -> Result<Snapshot> {
        let loaded_vectors = self.tracee.vectors()?;
        let threads = self.threads.0.iter().map(|(id, thread)| {
            let vectors = if self.loaded == Some(*id) { &loaded_vectors } else { &thread.vectors };
            (*id, ThreadState::new(thread.registers, vectors))
        });
        Ok(Snapshot {
            pid: self.tracee.pid()?,
            threads: threads.collect(),
            auxiliary_vector: self.auxiliary_vector.clone(),
        })
    }

    /// Makes the threads stop for `debugger` from now on. A child of `fork` does not inherit it.
    pub fn attach(&mut self, debugger: Box<dyn Debugger>, traps: Traps) -> Result<()> {
        let snapshot = self.snapshot()?;
        self.tracee.attach(debugger, traps, snapshot)
    }

    /// Records the other threads for the stops of the one that is about to run.
    pub(super) fn update_debugger(&mut self, running: ThreadId) -> Result<()> {
        if let Some(mut attachment) = self.tracee.attachment.take() {
            attachment.snapshot = self.snapshot()?;
            attachment.running = running;
            attachment.patched = self.patched().collect();
            self.tracee.attachment = Some(attachment);
        }
        Ok(())
    }
}
