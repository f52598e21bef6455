//! The lease table on disk: one blob with all leases, and for a large table one more for each commit that changed some.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::blob::Blob;
use crate::mvcc::StoreError;
use crate::platform::StateFile;

/// A table of up to this many bytes is always written whole.
const WHOLE_BYTES_MAX: usize = 64 << 10;
/// The number of blobs of changes after which the table is written whole again.
const CHANGE_BLOBS_MAX: usize = 512;

/// The blobs that hold the leases, and what they lack.
#[derive(Debug, Default)]
pub(super) struct LeaseLog {
    pub(super) table: Option<Blob>,
    /// Each has the new value of some leases, or `None` for a revoked one. Oldest first.
    pub(super) changes: Vec<Blob>,
    /// The leases that have changed since the last commit.
    pub(super) changed: BTreeSet<i64>,
    /// Whether the next commit must write the whole table.
    pub(super) is_stale: bool,
}

impl LeaseLog {
    pub(super) fn blobs(&self) -> impl Iterator<Item = Blob> {
        self.table.into_iter().chain(self.changes.iter().copied())
    }

    /// Reads the sealed leases by id.
    pub(super) fn read(&self, file: &dyn StateFile) -> Result<BTreeMap<i64, Bytes>, StoreError> {
        const WHAT: &str = "the lease table";
        let table = self.table.map(|blob| blob.decode(file, WHAT)).transpose()?;
        let mut leases: BTreeMap<i64, Bytes> = table.unwrap_or_default();
        for blob in &self.changes {
            for (id, sealed) in blob.decode::<Vec<(i64, Option<Bytes>)>>(file, WHAT)? {
                match sealed {
                    Some(sealed) => leases.insert(id, sealed),
                    None => leases.remove(&id),
                };
            }
        }
        Ok(leases)
    }

    /// Returns whether the next commit writes only the changed leases, out of `count`.
    pub(super) fn takes_changes(&self, count: usize) -> bool {
        let table_bytes = self.table.map_or(0, |blob| blob.len as usize);
        let change_bytes: usize = self.changes.iter().map(|blob| blob.len as usize).sum();
        !self.is_stale
            && table_bytes > crate::threshold!(WHOLE_BYTES_MAX, 16)
            && self.changed.len() <= count / 2
            && change_bytes < table_bytes
            && self.changes.len() < CHANGE_BLOBS_MAX
    }
}
