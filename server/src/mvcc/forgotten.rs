//! The checksums of the changes that the last compaction has taken away.
//!
//! With them, the hash at the revision of that compaction stays what it was before the compaction. They are in memory
//! only. A member without them hashes what is left, and its answer names the newer compaction.
//!
//! # Source
//! etcd 3.6 `mvcc/hash.go`: a compaction keeps the hash at its own revision in memory, and HashKV answers with that hash.

use super::index::IndexEntry;
use super::record::Revision;
use crate::limits::FORGOTTEN_BYTES_MAX;

/// A change, and the checksum of its record.
pub(super) type Checksum = (Revision, u32);

/// See the head of the file.
#[derive(Clone, Debug)]
pub(crate) struct Forgotten {
    /// Together with the index, these are all changes that this earlier compaction has left; -1 for no compaction.
    pub(super) since: i64,
    /// One list for each step of the index, so that no step copies the earlier ones.
    steps: Vec<Vec<Checksum>>,
    bytes: usize,
}

impl Forgotten {
    pub(super) fn since(since: i64) -> Forgotten {
        Forgotten { since, steps: Vec::new(), bytes: 0 }
    }

    /// Adds what the index has forgotten in a step. Nothing is kept beyond [`FORGOTTEN_BYTES_MAX`].
    pub(super) fn with(mut self, gone: &[IndexEntry]) -> Option<Forgotten> {
        self.bytes += gone.len() * size_of::<Checksum>();
        if self.bytes > FORGOTTEN_BYTES_MAX {
            return None;
        }
        self.steps.push(gone.iter().map(|entry| (entry.revision, entry.crc)).collect());
        Some(self)
    }

    /// All checksums, the oldest change first.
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
    fn beyond_the_bound_nothing_is_kept() {
        let revision = Revision { main: 2, sub: 0 };
        let entry = IndexEntry { revision, create_revision: 2, version: 1, bytes: 20, crc: 7 };
        let most = vec![entry; FORGOTTEN_BYTES_MAX / size_of::<Checksum>()];
        assert!(Forgotten::since(-1).with(&most).unwrap().with(&[entry]).is_none());
    }
}
