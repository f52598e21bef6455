//! Syncs the log's directory for rolls and for sweeps, which run at the same time.

use std::io;
use std::sync::Arc;

use tokio::sync::Mutex;

use crate::platform::Disk;

/// The system may report an error to one sync only. A roll must not trust a sync after a sweep has got that error.
/// So the syncs take turns, and none succeeds after one has failed.
#[derive(Clone)]
pub(super) struct Directory {
    disk: Arc<dyn Disk>,
    path: String,
    /// What the sync that failed has said.
    failure: Arc<Mutex<Option<String>>>,
}

impl Directory {
    pub(super) fn new(disk: Arc<dyn Disk>, path: &str) -> Directory {
        Directory { disk, path: path.to_owned(), failure: Arc::default() }
    }

    /// Makes the names in the directory durable.
    pub(super) async fn sync(&self) -> io::Result<()> {
        let mut failure = self.failure.lock().await;
        if let Some(said) = failure.as_deref() {
            return Err(io::Error::other(format!("an earlier sync has failed: {said}")));
        }
        let done = self.disk.sync_dir(&self.path).await;
        *failure = done.as_ref().err().map(ToString::to_string);
        done
    }
}
