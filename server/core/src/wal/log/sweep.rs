//! Removes obsolete WAL segments concurrently with appends. See `docs/design/storage.md`.
//!
//! A *sweep* deletes the oldest segment, or renames it to a spare for reuse. The next sweep starts only once that is
//! durable, so a crash never leaves a gap in the segment numbers. A spare is likewise reused only once its rename is
//! durable, so a crash never leaves new data under the old name.

use std::io;
use std::sync::Arc;

use super::Wal;
use super::directory::Directory;
use super::spares::Spare;
use crate::platform::{Disk, Open};
use crate::probe;
use crate::wal::error::WalError;
use crate::wal::layout::next_page;
use crate::wal::segment::{SPARE_SUFFIX, segment_path};

/// Maximum number of segments by which segment creation may outpace removal while obsolete segments remain.
const BEHIND_MAX: usize = 2;

/// Progress of the removal of obsolete segments.
#[derive(Debug, Default)]
pub(super) struct Sweeps {
    is_in_progress: bool,
    /// How far removal lags: segments created minus segments removed, since the WAL last had no obsolete segment.
    pub(super) behind: usize,
}

/// A task that removes one obsolete segment. It does not borrow the WAL, so it can run concurrently with appends.
#[must_use = "no other sweep can start until this one has run"]
pub struct Sweep {
    disk: Arc<dyn Disk>,
    directory: Directory,
    path: String,
    /// Maximum file size, in bytes, for keeping the segment as a spare. `None` to always delete it.
    spare_bytes_max: Option<u64>,
}

/// The result of a [`Sweep`], to be passed to [`Wal::swept`].
#[must_use = "pass this result to `Wal::swept`"]
pub struct SweepResult(Result<Option<Spare>, Failed>);

/// The name of a failed file operation, and its I/O error.
type Failed = (&'static str, io::Error);

impl Sweep {
    /// Durably deletes the segment or renames it to a spare. Pass the result to [`Wal::swept`].
    pub async fn run(self) -> SweepResult {
        SweepResult(self.remove_or_recycle().await)
    }

    async fn remove_or_recycle(&self) -> Result<Option<Spare>, Failed> {
        let spare = self.spare().await?;
        if let Some(spare) = &spare {
            self.disk.rename(&self.path, &spare.path).await.map_err(|error| ("rename", error))?;
        } else {
            self.disk.remove(&self.path).await.map_err(|error| ("remove", error))?;
        }
        self.directory.sync().await.map_err(|error| ("sync", error))?;
        Ok(spare)
    }

    /// Returns the spare that the segment should become, or `None` if no spare is needed or the file is too large.
    async fn spare(&self) -> Result<Option<Spare>, Failed> {
        let Some(bytes_max) = self.spare_bytes_max else { return Ok(None) };
        let file = self.disk.open(&self.path, Open::Existing).await;
        let file = file.map_err(|error| ("open", error))?;
        let len = file.len().await.map_err(|error| ("stat", error))?;
        Ok((len <= bytes_max).then(|| Spare { path: format!("{}{SPARE_SUFFIX}", self.path), len }))
    }
}

impl Wal {
    /// Returns a task that removes the oldest segment, if all of it is durably compacted and no sweep is in progress.
    ///
    /// The file may be kept as a spare only if `has_space` is true, meaning that the disk has enough free space.
    pub fn sweep(&mut self, has_space: bool) -> Result<Option<Sweep>, WalError> {
        self.check_not_poisoned()?;
        if self.sweeps.is_in_progress {
            return Ok(None);
        }
        if self.segments.len() < 2 || self.segments[0].highest > self.cut {
            self.sweeps.behind = 0;
            return Ok(None);
        }
        self.sweeps.is_in_progress = true;
        crate::at_limit!("bound-wal-spare-segments", self.spares.len() >= self.spares_max);
        let wants_spare = has_space && self.spares.len() < self.spares_max;
        Ok(Some(Sweep {
            disk: self.disk.clone(),
            directory: self.directory.clone(),
            path: segment_path(&self.dir, self.segments[0].number),
            spare_bytes_max: wants_spare.then_some(next_page(self.options.segment_bytes)),
        }))
    }

    /// Completes the sweep in progress. A failed sweep poisons the WAL.
    pub fn swept(&mut self, swept: SweepResult) -> Result<(), WalError> {
        let number = self.segments[0].number;
        assert!(
            self.sweeps.is_in_progress,
            "sweep result for segment {number}, but no sweep is in progress"
        );
        self.sweeps.is_in_progress = false;
        let path = segment_path(&self.dir, number);
        let spare = swept.0.or_else(|(action, error)| self.checked(action, &path, Err(error)))?;
        self.spares.extend(spare);
        self.segments.remove(0);
        assert_eq!(
            self.segments[0].number,
            number + 1,
            "segment numbers have a gap after {number}"
        );
        self.sweeps.behind = self.sweeps.behind.saturating_sub(1);
        probe!("wal segments removed");
        Ok(())
    }

    /// Returns whether a segment removal has been started with [`Wal::sweep`] and not yet completed.
    pub(crate) fn is_sweeping(&self) -> bool {
        self.sweeps.is_in_progress
    }

    /// Returns whether appends must wait for the sweep in progress, so that obsolete segments cannot fill the disk.
    pub(crate) fn outruns_sweeps(&self) -> bool {
        self.sweeps.is_in_progress && self.sweeps.behind > BEHIND_MAX
    }

    /// Runs one [`Wal::sweep`] to completion, without concurrent appends. Returns whether a segment was removed.
    pub(crate) async fn remove_oldest(&mut self, has_space: bool) -> Result<bool, WalError> {
        let Some(sweep) = self.sweep(has_space)? else { return Ok(false) };
        let swept = sweep.run().await;
        self.swept(swept)?;
        Ok(true)
    }
}
