//! Checksums of the changes pruned by the last compaction.
//!
//! They let `HashKV` at the compact revision return the same hash as before the compaction. They are not persisted: a
//! member without them hashes the remaining records, and reports the newer compact revision in its response.
//!
//! # Source
//! etcd 3.6 `mvcc/hash.go`: a compaction keeps the hash at its own revision in memory, and `HashKV` returns that hash.

use super::index::IndexEntry;
use super::record::Revision;
use crate::limits::FORGOTTEN_BYTES_MAX;

/// A revision and the checksum of its record.
pub(super) type Checksum = (Revision, u32);

/// The checksums of all changes pruned since the compaction at `since`.
#[derive(Clone, Debug)]
pub(crate) struct PrunedChecksums {
    /// The previous compact revision; -1 for none. Every change that it kept is either here or still in the index.
    pub(super) since: i64,
    /// One list per pruning step, so that appending never copies earlier steps.
    steps: Vec<Vec<Checksum>>,
    bytes: usize,
}

impl PrunedChecksums {
    pub(super) fn since(since: i64) -> PrunedChecksums {
        PrunedChecksums { since, steps: Vec::new(), bytes: 0 }
    }

    /// Adds the changes pruned in one step. Returns `None` if the total size exceeds [`FORGOTTEN_BYTES_MAX`].
    pub(super) fn with(mut self, gone: &[IndexEntry]) -> Option<PrunedChecksums> {
        self.bytes += gone.len() * size_of::<Checksum>();
        if self.bytes > crate::threshold!(FORGOTTEN_BYTES_MAX, 96) {
            crate::at_limit!("FORGOTTEN_BYTES_MAX", true);
            return None;
        }
        self.steps.push(gone.iter().map(|entry| (entry.revision, entry.crc)).collect());
        Some(self)
    }

    /// Returns all checksums in revision order.
    pub(super) fn in_order(self) -> Vec<Checksum> {
        let mut all = self.steps.concat();
        all.sort_unstable();
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_are_discarded_above_the_limit() {
        let revision = Revision { main: 2, sub: 0 };
        let entry = IndexEntry { revision, create_revision: 2, version: 1, bytes: 20, crc: 7 };
        let most = vec![entry; FORGOTTEN_BYTES_MAX / size_of::<Checksum>()];
        assert!(PrunedChecksums::since(-1).with(&most).unwrap().with(&[entry]).is_none());
    }
}
