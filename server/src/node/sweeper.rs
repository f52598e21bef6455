//! Runs the sweeps of the log beside its writer, one at a time.

use std::future::Future;

use tokio::sync::mpsc;

use crate::wal::{Sweep, Swept, Wal, WalError};

/// The writer's end of the work.
pub(super) struct Sweeper {
    sweeps: mpsc::Sender<Sweep>,
    swept: mpsc::Receiver<Swept>,
}

impl Sweeper {
    /// Also returns the work, which the caller polls for as long as it uses the sweeper.
    pub(super) fn new() -> (Sweeper, impl Future<Output = ()> + Send) {
        let (sweeps, mut begun) = mpsc::channel::<Sweep>(1);
        let (ended, swept) = mpsc::channel(1);
        let work = async move {
            while let Some(sweep) = begun.recv().await {
                let swept = sweep.run().await;
                let _ = ended.send(swept).await;
            }
        };
        (Sweeper { sweeps, swept }, work)
    }

    /// Ends a sweep that is done, and begins the next. Waits only while the log outruns its sweeps.
    pub(super) async fn go_on(&mut self, wal: &mut Wal, has_space: bool) -> Result<(), WalError> {
        if let Ok(swept) = self.swept.try_recv() {
            wal.swept(swept)?;
        }
        loop {
            if let Some(sweep) = wal.sweep(has_space)? {
                let _ = self.sweeps.send(sweep).await;
            }
            if !wal.outruns_sweeps() {
                return Ok(());
            }
            self.finish(wal).await?;
        }
    }

    /// Waits for the sweep that is under way, if there is one, and ends it. A caller that stops waiting loses nothing.
    pub(super) async fn finish(&mut self, wal: &mut Wal) -> Result<(), WalError> {
        if wal.is_sweeping() {
            let swept = self.swept.recv().await.expect("the work lasts as long as the sweeper");
            wal.swept(swept)?;
        }
        Ok(())
    }
}
