//! The index entry for one change of one key.

use crate::mvcc::mix::mixed;
use crate::mvcc::record::{Outline, Revision};

/// The metadata of one change. It lets many requests be served without reading the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    pub(crate) revision: Revision,
    pub(crate) create_revision: i64,
    /// The key's version; 0 for a tombstone.
    pub(crate) version: i64,
    /// The record's size on disk in bytes, including its revision.
    pub(crate) bytes: u32,
    /// The record's checksum, which covers the revision too.
    pub(crate) crc: u32,
}

impl IndexEntry {
    pub(crate) fn of(outline: &Outline<'_>) -> IndexEntry {
        let Outline { revision, create_revision, version, len, crc, .. } = *outline;
        let bytes = len.saturating_add(REVISION_BYTES as u32);
        IndexEntry { revision, create_revision, version, bytes, crc }
    }

    pub(super) fn share(&self) -> u64 {
        share(self.revision, self.crc)
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        self.version == 0
    }

    /// Asserts that this change is a valid successor of `before`, the key's previous change. `None` means that the key
    /// is new or that its earlier history is compacted.
    pub(super) fn check_follows(&self, before: Option<&IndexEntry>) {
        let IndexEntry { revision, create_revision, version, .. } = *self;
        if self.is_tombstone() {
            assert_eq!(create_revision, 0, "tombstone {revision} has a create revision");
        } else {
            assert!(version > 0, "revision {revision} has invalid version {version}");
            assert!(
                create_revision <= revision.main,
                "revision {revision} precedes its create revision {create_revision}"
            );
            assert!(
                version > 1 || create_revision == revision.main,
                "revision {revision} has version 1 but create revision {create_revision}"
            );
        }
        let Some(before) = before else { return };
        assert!(
            before.revision < revision,
            "revisions out of order: {revision} follows {}",
            before.revision
        );
        if before.is_tombstone() {
            assert!(version == 1, "revision {revision} has version {version} after a tombstone");
        } else if !self.is_tombstone() {
            let wanted = (before.version + 1, before.create_revision);
            assert_eq!(
                (version, create_revision),
                wanted,
                "wrong version or create revision at revision {revision}"
            );
        }
    }
}

/// The size of a revision as a storage key, in bytes.
const REVISION_BYTES: usize = 12;

/// Returns the hash of one change. The index digest is the sum of these, so it can be updated incrementally.
pub(crate) fn share(revision: Revision, crc: u32) -> u64 {
    let Revision { main, sub } = revision;
    mixed([(main as u64) << 32 ^ u64::from(sub) << 20 ^ u64::from(crc)])
}
