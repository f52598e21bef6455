//! Segment recycling: keeps obsolete segment files as spares for new segments. See `docs/design/storage.md`.
//!
//! Large writes are faster into blocks that are already allocated, and a rename is cheaper than a delete. A spare is
//! always a segment that this process compacted from this WAL, so it contains only batches of earlier segments.
//!
//! A spare is not zeroed before reuse, because that would write every byte twice.

use bytes::Bytes;

use super::Wal;
use crate::planted;
use crate::wal::error::WalError;
use crate::wal::layout::next_page;

/// An obsolete segment file that is kept for reuse by a new segment.
#[derive(Debug)]
pub(super) struct Spare {
    pub(super) path: String,
    pub(super) len: u64,
}

impl Wal {
    /// Prepares a downgrade: writes only format version 2 from now on, and deletes all spares and obsolete segments.
    ///
    /// Returns whether all recycled segments are gone. If not, the caller should compact the log and call this again.
    /// No sweep may be in progress.
    pub(crate) async fn stop_recycling(&mut self) -> Result<bool, WalError> {
        assert!(
            !self.is_sweeping(),
            "cannot stop recycling while a sweep may still create a spare"
        );
        self.disable_spares();
        self.remove_spares().await?;
        // Make the deletions durable: the older release would never delete a spare that reappears after a power loss.
        let synced = self.directory.sync().await;
        self.checked("sync", &self.active_path(), synced)?;
        if self.active().is_recycled {
            self.roll().await?;
        }
        self.sync().await?;
        // An idle log may never be compacted again, so free as many segments as possible now: honour compactions by
        // earlier processes, and ignore overwritten entries beyond the end of the log.
        (self.cut, self.next_cut) = (self.start.index, self.start.index);
        for segment in &mut self.segments {
            segment.highest = segment.highest.min(self.last_index);
        }
        while self.remove_oldest(false).await? {}
        if planted!("storage_version_too_early") {
            return Ok(true);
        }
        Ok(self.segments.iter().all(|segment| !segment.is_recycled))
    }

    fn disable_spares(&mut self) {
        if planted!("recycling_after_downgrade") {
            return;
        }
        self.spares_max = 0;
    }
    /// Enables segment recycling again after [`Wal::stop_recycling`].
    pub(crate) fn resume_recycling(&mut self) {
        self.spares_max = self.options.spare_segments;
    }

    /// Deletes all spare files to free disk space. A spare that reappears after a power loss is deleted at startup.
    ///
    /// A sweep in progress may create another spare, so the caller should finish it first.
    pub(crate) async fn remove_spares(&mut self) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        while let Some(Spare { path, .. }) = self.spares.pop() {
            let done = self.disk.remove(&path).await;
            self.checked("remove", &path, done)?;
        }
        Ok(())
    }

    /// Durably zeroes the stale bytes after the last batch of a full recycled segment. Recovery can then treat any
    /// non-zero byte there as corruption, as it does in every segment but the last.
    ///
    /// The cost is small: less than the batch that did not fit plus one page, or the space an early roll leaves unused.
    pub(super) async fn zero_stale_bytes(&mut self) -> Result<(), WalError> {
        if planted!("recycled_segment_keeps_tail") {
            return Ok(());
        }
        let offset = next_page(self.written);
        if offset >= self.stale_end {
            return Ok(());
        }
        let zeros = Bytes::from(vec![0; (self.stale_end - offset) as usize]);
        let done = self.file.write_and_sync(offset, zeros, || ()).await;
        let synced = self.written_to_active(done)?;
        self.checked("sync", &self.active_path(), synced)
    }
}
