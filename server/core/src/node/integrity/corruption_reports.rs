//! Lets a reader report a corrupt record to the scrubber and wait for its repair.
//!
//! Only the scrubber repairs records, so repairs never overlap. Writers cannot use this path: an error during a write
//! leaves the store in a failed state.

use std::sync::Mutex;

use tokio::sync::{mpsc, oneshot};

use crate::mvcc::{Revision, StoreError};
use crate::node::Fatal;
use crate::node::handle::Shared;
use crate::probe;

/// Capacity of the report queue, at 24 bytes per report. When it is full, readers wait.
const FINDINGS_MAX: usize = 64;

/// The revision of a corrupt record, and the channel that is notified after its repair.
pub(crate) type Finding = (Revision, oneshot::Sender<()>);

/// The queue of corrupt records from the readers to the scrubber.
pub struct CorruptionReports {
    told: mpsc::Sender<Finding>,
    heard: Mutex<Option<mpsc::Receiver<Finding>>>,
}

impl Default for CorruptionReports {
    fn default() -> CorruptionReports {
        let (told, heard) = mpsc::channel(FINDINGS_MAX);
        CorruptionReports { told, heard: Mutex::new(Some(heard)) }
    }
}

impl CorruptionReports {
    /// Takes the scrubber's end of the queue. Dropping it wakes all waiting readers.
    pub fn listen(&self) -> mpsc::Receiver<Finding> {
        self.heard.lock().expect("lock poisoned").take().expect("a member has one scrubber")
    }

    /// Reports a corrupt record and waits for its repair. Returns `false` if the scrubber has exited.
    async fn await_repair(&self, revision: Revision) -> bool {
        let (reply, mended) = oneshot::channel();
        self.told.send((revision, reply)).await.is_ok() && mended.await.is_ok()
    }
}

impl Shared {
    /// Waits for the repair if `met` reports a corrupt record. The caller then retries its read on the current store.
    ///
    /// # Errors
    /// `met` itself if it cannot be repaired. The caller must treat it as fatal.
    pub async fn mended(&self, met: Fatal) -> Result<(), Fatal> {
        let Fatal::Store(StoreError::Record { revision, .. }) = met else { return Err(met) };
        let may_mend = self.store().has_parts();
        if !may_mend || !self.findings.await_repair(revision).await {
            return Err(met);
        }
        probe!("damaged record repaired for a reader");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_reader_waits_for_the_repair_or_for_the_end_of_the_scrubber() {
        let (findings, revision) = (CorruptionReports::default(), Revision { main: 7, sub: 0 });
        let mut heard = findings.listen();
        let mut first = pin!(findings.await_repair(revision));
        let mut second = pin!(findings.await_repair(revision));
        assert_eq!(first.as_mut().now_or_never(), None);
        assert_eq!(second.as_mut().now_or_never(), None);
        let (found, reply) = heard.try_recv().unwrap();
        assert_eq!(found, revision);
        reply.send(()).unwrap();
        drop(heard);
        assert_eq!(first.now_or_never(), Some(true));
        assert_eq!(second.now_or_never(), Some(false));
    }
}
