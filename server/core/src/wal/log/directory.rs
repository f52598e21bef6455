//! Serializes fsyncs of the WAL directory between segment creation and segment removal, which run concurrently.

use std::io;
use std::sync::Arc;

use tokio::sync::Mutex;

use crate::platform::Disk;

/// A shared handle for syncing the WAL directory.
///
/// The kernel may report a write error to only one fsync. If segment removal got that error, segment creation must not
/// trust its own successful fsync. So syncs are serialized, and all of them fail after the first failure.
#[derive(Clone)]
pub(super) struct Directory {
    disk: Arc<dyn Disk>,
    path: String,
    /// Error message of the first failed sync, if any.
    failure: Arc<Mutex<Option<String>>>,
}

impl Directory {
    pub(super) fn new(disk: Arc<dyn Disk>, path: &str) -> Directory {
        Directory { disk, path: path.to_owned(), failure: Arc::default() }
    }

    /// Makes the directory entries durable.
    pub(super) async fn sync(&self) -> io::Result<()> {
        let mut failure = self.failure.lock().await;
        if let Some(cause) = failure.as_deref() {
            return Err(io::Error::other(format!("an earlier directory fsync failed: {cause}")));
        }
        let done = self.disk.sync_dir(&self.path).await;
        *failure = done.as_ref().err().map(ToString::to_string);
        done
    }
}
