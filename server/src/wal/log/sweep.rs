//! Takes the segments away that were cut off, while the log goes on (docs/decisions/0032).
//!
//! A sweep takes the oldest segment. The next one begins only when that is durable, so no crash leaves a gap. The file
//! becomes a spare only then too, so no crash shows new bytes under its old name.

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

/// While old segments wait, the log may begin so many more segments than the sweeps take away.
const BEHIND_MAX: usize = 2;

/// What the log knows of its sweeps.
#[derive(Debug, Default)]
pub(super) struct Sweeps {
    is_under_way: bool,
    /// Segments that were begun, less those that went, since no old segment was left.
    pub(super) behind: usize,
}

/// The removal of one segment. It borrows nothing of the log.
#[must_use = "no other sweep begins until this one has run"]
pub struct Sweep {
    disk: Arc<dyn Disk>,
    directory: Directory,
    path: String,
    /// The file becomes a spare if it is no longer than this.
    spare_bytes_max: Option<u64>,
}

/// What a sweep came to.
#[must_use = "the log must hear of it"]
pub struct Swept(Result<Option<Spare>, Failed>);

/// What a sweep has tried, and what the system said.
type Failed = (&'static str, io::Error);

impl Sweep {
    /// Removes the segment or makes a spare of it, durably. The answer is for [`Wal::swept`].
    pub async fn run(self) -> Swept {
        Swept(self.take_away().await)
    }

    async fn take_away(&self) -> Result<Option<Spare>, Failed> {
        let spare = self.spare().await?;
        if let Some(spare) = &spare {
            self.disk.rename(&self.path, &spare.path).await.map_err(|error| ("rename", error))?;
        } else {
            self.disk.remove(&self.path).await.map_err(|error| ("remove", error))?;
        }
        self.directory.sync().await.map_err(|error| ("sync", error))?;
        Ok(spare)
    }

    /// The spare that the segment becomes, unless none is wanted or the file is too long.
    async fn spare(&self) -> Result<Option<Spare>, Failed> {
        let Some(bytes_max) = self.spare_bytes_max else { return Ok(None) };
        let file = self.disk.open(&self.path, Open::Existing).await;
        let file = file.map_err(|error| ("open", error))?;
        let len = file.len().await.map_err(|error| ("measure", error))?;
        Ok((len <= bytes_max).then(|| Spare { path: format!("{}{SPARE_SUFFIX}", self.path), len }))
    }
}

impl Wal {
    /// The sweep of the oldest segment, if the log is durably cut after all of it and no sweep is under way. The file may
    /// become a spare if the disk `has_space`.
    pub fn sweep(&mut self, has_space: bool) -> Result<Option<Sweep>, WalError> {
        self.refuse_poisoned()?;
        if self.sweeps.is_under_way {
            return Ok(None);
        }
        if self.segments.len() < 2 || self.segments[0].highest > self.cut {
            self.sweeps.behind = 0;
            return Ok(None);
        }
        self.sweeps.is_under_way = true;
        let wants_spare = has_space && self.spares.len() < self.spares_max;
        Ok(Some(Sweep {
            disk: self.disk.clone(),
            directory: self.directory.clone(),
            path: segment_path(&self.dir, self.segments[0].number),
            spare_bytes_max: wants_spare.then_some(next_page(self.options.segment_bytes)),
        }))
    }

    /// Ends the sweep that is under way. Its error poisons the log.
    pub fn swept(&mut self, swept: Swept) -> Result<(), WalError> {
        let number = self.segments[0].number;
        assert!(self.sweeps.is_under_way, "segment {number} is swept, and no sweep was begun");
        self.sweeps.is_under_way = false;
        let path = segment_path(&self.dir, number);
        let spare = swept.0.or_else(|(action, error)| self.checked(action, &path, Err(error)))?;
        self.spares.extend(spare);
        self.segments.remove(0);
        assert_eq!(self.segments[0].number, number + 1, "a segment follows segment {number}");
        self.sweeps.behind = self.sweeps.behind.saturating_sub(1);
        probe!("wal segments removed");
        Ok(())
    }

    /// Whether a sweep was begun and not ended.
    pub fn is_sweeping(&self) -> bool {
        self.sweeps.is_under_way
    }

    /// Whether the next append has to wait for the sweep that is under way. Else old segments could fill the disk.
    pub fn outruns_sweeps(&self) -> bool {
        self.sweeps.is_under_way && self.sweeps.behind > BEHIND_MAX
    }

    /// A whole [`Wal::sweep`], for a caller that has nothing else to do. Answers whether a segment went.
    pub async fn remove_oldest(&mut self, has_space: bool) -> Result<bool, WalError> {
        let Some(sweep) = self.sweep(has_space)? else { return Ok(false) };
        let swept = sweep.run().await;
        self.swept(swept)?;
        Ok(true)
    }
}
