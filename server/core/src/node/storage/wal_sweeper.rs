//! Runs WAL sweeps, which remove or recycle old segments, one at a time and concurrently with the WAL writer.

use std::future::Future;

use tokio::sync::mpsc;

use crate::wal::{Sweep, SweepResult, Wal, WalError};

/// The WAL writer's handle to the sweep worker.
pub(crate) struct Sweeper {
    sweeps: mpsc::Sender<Sweep>,
    swept: mpsc::Receiver<SweepResult>,
}

impl Sweeper {
    /// Returns the handle and the worker future, which the caller must poll for as long as it uses the handle.
    pub(crate) fn new() -> (Sweeper, impl Future<Output = ()> + Send) {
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

    /// Collects a finished sweep and starts the next. Waits only if the WAL grows faster than it is swept.
    pub(crate) async fn advance(&mut self, wal: &mut Wal, has_space: bool) -> Result<(), WalError> {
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

    /// Waits for the sweep in progress, if any, and collects its result. Cancel-safe.
    pub(crate) async fn finish(&mut self, wal: &mut Wal) -> Result<(), WalError> {
        if wal.is_sweeping() {
            let swept = self.swept.recv().await.expect("the worker outlives its handle");
            wal.swept(swept)?;
        }
        Ok(())
    }
}
