//! In-place maintenance, for backends whose file has independent *parts* (segments) that can be verified, rewritten and
//! freed one at a time.
//!
//! Such a backend reads no values at startup. Any other backend verifies all values at startup, can shrink only by
//! writing a new file, and can be repaired only by replacing the whole state.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::ScanRange;
use crate::mvcc::StoreError;
use crate::mvcc::record::Revision;

/// A corrupt record, with the expected length and checksum from its outline.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Damaged {
    pub(crate) revision: Revision,
    pub(crate) len: u32,
    pub(crate) crc: u32,
}

/// The result of [`Parts::copy_next`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Copied {
    /// The part that ends with this revision was rewritten.
    Upto(Revision),
    /// No part was left to copy.
    #[default]
    Nothing,
    /// The disk has no space for the copy.
    NoRoom,
}

/// Scrubbing, repair and space reclamation on individual parts of the file.
pub(crate) trait Parts {
    /// Verifies the outlines of the records in `range`, and the file's metadata if the range has no upper bound. After
    /// a false result, the next durable batch rewrites the corrupt data.
    fn is_whole(&self, range: ScanRange) -> Result<bool, StoreError>;

    /// Evicts from the page cache the parts that a scan will enter in its next `bytes` bytes after `from`, so that
    /// scrubbing reads them from the disk.
    fn forget_cached(&self, from: Bound<Revision>, bytes: u64) -> Result<(), StoreError>;

    /// Finds the first part with corrupt records within `bytes` bytes after `from`, and returns those records in order.
    fn damaged(&self, from: Bound<Revision>, bytes: u64) -> Result<Vec<Damaged>, StoreError>;

    /// Rewrites the part that contains the records in `whole`, using these replacements. The caller has verified them.
    fn mend(&self, whole: &BTreeMap<Revision, Bytes>) -> Result<Copied, StoreError>;

    /// Makes the next durable batch leave a file that earlier releases can open.
    fn consolidate(&self);

    /// Returns whether [`Parts::tidy`] has work to do.
    fn is_untidy(&self) -> bool;

    /// Runs one short step of garbage collection, concurrently with readers. On a full disk, this and
    /// [`Parts::copy_next`] may make all written batches durable.
    fn tidy(&self) -> Result<(), StoreError>;

    /// Rewrites the next part that contains removed records, to drop them. Readers are not blocked. The old copy is
    /// freed after the next durable batch.
    fn copy_next(&self, from: Bound<Revision>) -> Result<Copied, StoreError>;

    /// Returns whether old read views pin a large amount of otherwise free space.
    fn has_much_pinned(&self) -> Result<bool, StoreError>;

    /// Releases some free space to the file system, and returns the number of bytes released.
    fn give_back(&self) -> Result<u64, StoreError>;
}
