//! How a disk stands at a moment: what a power loss could take, and what faults have damaged.

use super::Volume;
use super::contents::{Change, FileContents};

/// What is worth saying of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskStanding {
    /// Bytes written that no sync has covered.
    pub unsynced_bytes: u64,
    /// Names made, changed or removed that no sync has covered.
    pub unsynced_names: usize,
    /// Sectors that a fault has damaged.
    pub damaged_sectors: usize,
}

impl Volume {
    /// How it stands at this moment.
    pub fn standing(&mut self, now_ns: u64) -> DiskStanding {
        self.settle(now_ns);
        let unsynced = |contents: &FileContents| {
            let issued = contents.unsynced.iter().filter(|change| change.issued_ns <= now_ns);
            let bytes = issued.map(|unsynced| match &unsynced.change {
                Change::Write { bytes, .. } => bytes.len() as u64,
                Change::SetLen(_) => 0,
            });
            bytes.sum::<u64>()
        };
        DiskStanding {
            unsynced_bytes: self.files.values().map(unsynced).sum(),
            unsynced_names: self.unsynced_names.len(),
            damaged_sectors: self.files.values().map(|contents| contents.damaged.len()).sum(),
        }
    }
}
