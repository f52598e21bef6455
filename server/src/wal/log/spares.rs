//! Keeps the files of old segments for new ones (docs/decisions/0032).
//!
//! A file that is written already takes a large write faster, and a rename costs less than a removal. A spare is a
//! segment that this process has cut off this log, so it holds only batches of earlier segments.

use bytes::Bytes;

use super::Wal;
use crate::planted;
use crate::wal::error::WalError;
use crate::wal::layout::next_page;

/// A file that waits for a new segment.
#[derive(Debug)]
pub(super) struct Spare {
    pub(super) path: String,
    pub(super) len: u64,
}

impl Wal {
    /// Gives the space of all spares back. A spare that a power loss brings back goes at the next start.
    ///
    /// A sweep that is under way may bring another one, so the caller ends that first.
    pub async fn remove_spares(&mut self) -> Result<(), WalError> {
        self.refuse_poisoned()?;
        while let Some(Spare { path, .. }) = self.spares.pop() {
            let done = self.disk.remove(&path).await;
            self.checked("remove", &path, done)?;
        }
        Ok(())
    }

    /// Writes zeros over the old bytes behind the last batch of a full segment, durably. Then a reader takes any other
    /// byte there for damage, as in every segment that another one follows.
    ///
    /// They are fewer than the batch that found no room, and a page; or than what a roll ahead leaves unused.
    pub(super) async fn clear_old_bytes(&mut self) -> Result<(), WalError> {
        let offset = next_page(self.written);
        if offset >= self.old_end || planted!("M65") {
            return Ok(());
        }
        let zeros = Bytes::from(vec![0; (self.old_end - offset) as usize]);
        let done = self.file.write_and_sync(offset, zeros, || ()).await;
        let synced = self.written_to_active(done)?;
        self.checked("sync", &self.active_path(), synced)
    }
}
