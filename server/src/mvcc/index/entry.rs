//! One change of a key, as the index keeps it.

use crate::mvcc::mix::mixed;
use crate::mvcc::record::{Outline, Revision};

/// A change as the index keeps it, so that many answers need not read the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    pub(crate) revision: Revision,
    pub(crate) create_revision: i64,
    /// 0 for a tombstone.
    pub(crate) version: i64,
    /// The record's size in the file, with its revision.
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

    /// Asserts that the change may come after `before`, the same key's change before it. Without
    /// one, the key is new or what came before is compacted.
    pub(super) fn check_follows(&self, before: Option<&IndexEntry>) {
        let IndexEntry { revision, create_revision, version, .. } = *self;
        if self.is_tombstone() {
            assert_eq!(create_revision, 0, "tombstone {revision} has a create revision");
        } else {
            assert!(version > 0, "change {revision} has version {version}");
            assert!(
                create_revision <= revision.main,
                "{revision} was created at {create_revision}"
            );
            assert!(
                version > 1 || create_revision == revision.main,
                "{revision} has version 1 and was created at {create_revision}"
            );
        }
        let Some(before) = before else { return };
        assert!(before.revision < revision, "{revision} follows {}", before.revision);
        if before.is_tombstone() {
            assert!(version == 1, "{revision} has version {version} after a tombstone");
        } else if !self.is_tombstone() {
            let wanted = (before.version + 1, before.create_revision);
            assert_eq!((version, create_revision), wanted, "{revision} counts on from its key");
        }
    }
}

/// What a revision costs as a key of the table.
const REVISION_BYTES: usize = 12;

/// A change's share of the digest over all changes: a sum, so that a change can be taken out of it again.
pub(crate) fn share(revision: Revision, crc: u32) -> u64 {
    let Revision { main, sub } = revision;
    mixed([(main as u64) << 32 ^ u64::from(sub) << 20 ^ u64::from(crc)])
}
