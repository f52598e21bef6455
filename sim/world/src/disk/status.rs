//! Point-in-time disk status: data that a power loss could lose, and sectors that faults have corrupted.

use super::Volume;
use super::contents::FileContents;
use super::data::Change;
use super::name::printable;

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

fn unsynced_bytes(contents: &FileContents, now_ns: u64) -> u64 {
    let issued = contents.unsynced.iter().filter(|change| change.issued_ns <= now_ns);
    let bytes = issued.map(|unsynced| match &unsynced.change {
        Change::Write { bytes, .. } => bytes.len() as u64,
        _ => 0,
    });
    bytes.sum()
}

impl Volume {
    /// Returns a line for each file or directory whose contents or name a power loss at `now_ns` could change.
    pub fn list_unsynced(&mut self, now_ns: u64) -> Vec<String> {
        self.collect_all_stores(now_ns);
        self.settle(now_ns);
        let durable: std::collections::BTreeMap<_, _> =
            self.durable_names.paths().into_iter().collect();
        let mut lines = Vec::new();
        for (path, file) in self.names.paths() {
            let bytes =
                self.files.get(&file).map_or(0, |contents| unsynced_bytes(contents, now_ns));
            let what = match (bytes, durable.get(&path) == Some(&file)) {
                (0, true) => continue,
                (0, false) => "its name".to_owned(),
                (_, true) => format!("{bytes} B"),
                (_, false) => format!("{bytes} B, and its name"),
            };
            lines.push(format!("{}: {what}", printable(&path)));
        }
        lines
    }

    /// Returns the disk's status at `now_ns`.
    pub fn standing(&mut self, now_ns: u64) -> DiskStatus {
        self.settle(now_ns);
        let unsynced = |contents| unsynced_bytes(contents, now_ns);
        DiskStatus {
            unsynced_bytes: self.files.values().map(unsynced).sum(),
            unsynced_names: self.unsynced_names.len(),
            damaged_sectors: self.files.values().map(|contents| contents.damaged.len()).sum(),
        }
    }
}
