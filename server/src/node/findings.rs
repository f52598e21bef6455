//! A reader that meets a damaged record tells the scrubber, and waits until the record is mended.
//!
//! Only the scrubber mends, so two repairs never cross. Whoever changes the state does not come here: its error has left
//! the store failed.

use std::sync::Mutex;

use tokio::sync::{mpsc, oneshot};

use super::Fatal;
use super::handle::Shared;
use crate::mvcc::{Revision, StoreError};
use crate::probe;

/// So many findings wait for the scrubber, each of 24 bytes. Further readers wait for a place.
const FINDINGS_MAX: usize = 64;

/// A damaged record, and who waits until it is whole.
pub(super) type Finding = (Revision, oneshot::Sender<()>);

/// The way from the readers to the scrubber.
pub(crate) struct Findings {
    told: mpsc::Sender<Finding>,
    heard: Mutex<Option<mpsc::Receiver<Finding>>>,
}

impl Default for Findings {
    fn default() -> Findings {
        let (told, heard) = mpsc::channel(FINDINGS_MAX);
        Findings { told, heard: Mutex::new(Some(heard)) }
    }
}

impl Findings {
    /// The scrubber's end of the way. Nobody waits any longer once that is dropped.
    pub(super) fn listen(&self) -> mpsc::Receiver<Finding> {
        self.heard.lock().expect("no holder panics").take().expect("a member has one scrubber")
    }

    /// False if the scrubber has ended.
    async fn is_mended(&self, revision: Revision) -> bool {
        let (reply, mended) = oneshot::channel();
        self.told.send((revision, reply)).await.is_ok() && mended.await.is_ok()
    }
}

impl Shared {
    /// Waits until what a reader has met is mended. The reader then begins anew, with the current state.
    ///
    /// # Errors
    /// The same error, if it is not mended. It is to end the member.
    pub(crate) async fn mended(&self, met: Fatal) -> Result<(), Fatal> {
        let Fatal::Store(StoreError::Record { revision, .. }) = met else { return Err(met) };
        let may_mend = self.store().has_parts();
        if !may_mend || !self.findings.is_mended(revision).await {
            return Err(met);
        }
        probe!("damaged record mended for a reader");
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
        let (findings, revision) = (Findings::default(), Revision { main: 7, sub: 0 });
        let mut heard = findings.listen();
        let mut first = pin!(findings.is_mended(revision));
        let mut second = pin!(findings.is_mended(revision));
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
