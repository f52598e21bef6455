//! Point-in-time disk status: data that a power loss could lose, and sectors that faults have corrupted.

use super::Volume;
use super::contents::FileContents;
use super::data::Change;

/// A summary of a disk's unsynced and corrupted data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskStatus {
    /// Bytes written but not yet synced.
    pub unsynced_bytes: u64,
    /// Creates, renames and removes that are not yet synced.
    pub unsynced_names: usize,
    /// Sectors corrupted by faults.
    pub damaged_sectors: usize,
}

impl Volume {
    /// Returns the disk's status at `now_ns`.
    pub fn standing(&mut self, now_ns: u64) -> DiskStatus {
        self.settle(now_ns);
        let unsynced = |contents: &FileContents| {
            let issued = contents.unsynced.iter().filter(|change| change.issued_ns <= now_ns);
            let bytes = issued.map(|unsynced| match &unsynced.change {
                Change::Write { bytes, .. } => bytes.len() as u64,
                _ => 0,
            });
            bytes.sum::<u64>()
        };
        DiskStatus {
            unsynced_bytes: self.files.values().map(unsynced).sum(),
            unsynced_names: self.unsynced_names.len(),
            damaged_sectors: self.files.values().map(|contents| contents.damaged.len()).sum(),
        }
    }
}
