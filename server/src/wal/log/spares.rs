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
    /// Writes only segments of format version 2 from now on, and removes all segments that are cut off. Answers whether no
    /// recycled segment is left. If one is, the caller cuts the log and asks again.
    ///
    /// No sweep may be under way.
    pub async fn stop_recycling(&mut self) -> Result<bool, WalError> {
        assert!(!self.is_sweeping(), "a sweep could bring a spare");
        if !planted!("M67") {
            self.spares_max = 0;
        }
        self.remove_spares().await?;
        // The earlier program would never remove a spare that a power loss brings back.
        let synced = self.directory.sync().await;
        self.checked("sync", &self.active_path(), synced)?;
        if self.active().is_recycled {
            self.roll().await?;
        }
        self.sync().await?;
        // An idle log may never be cut again. So a cut of an earlier process counts, and overwritten entries do not.
        (self.cut, self.next_cut) = (self.start.index, self.start.index);
        for segment in &mut self.segments {
            segment.highest = segment.highest.min(self.last_index);
        }
        while self.remove_oldest(false).await? {}
        Ok(planted!("M66") || self.segments.iter().all(|segment| !segment.is_recycled))
    }

    /// Undoes [`Wal::stop_recycling`].
    pub fn resume_recycling(&mut self) {
        self.spares_max = self.options.spare_segments;
    }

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
