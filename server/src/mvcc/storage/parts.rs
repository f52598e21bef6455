//! What a backend can do whose file lies in *parts*: pieces that are checked, copied and freed one by one.
//!
//! A start of such a backend reads no value. Any other backend checks every value at its start, shrinks only into a new
//! file, and is mended only by another state.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::ScanRange;
use crate::mvcc::StoreError;
use crate::mvcc::record::Revision;

/// A damaged record, as its outline describes the whole one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Damaged {
    pub(crate) revision: Revision,
    pub(crate) len: u32,
    pub(crate) crc: u32,
}

/// What came of [`Parts::copy_next`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Copied {
    /// The part of the file that ends with this revision.
    Upto(Revision),
    /// No part was left to copy.
    #[default]
    Nothing,
    /// The disk has no room for the copy.
    NoRoom,
}

/// See the head of the file.
pub(crate) trait Parts {
    /// Whether the file still holds what only a start reads of these records; with the last of them, of the whole
    /// file. If not, the next durable batch mends it.
    fn is_whole(&self, range: ScanRange) -> Result<bool, StoreError>;

    /// Somebody walks over all records, and is about to read so many bytes of them. Has the system drop from its cache
    /// the parts of the file that the walk enters then.
    fn forget_cached(&self, from: Bound<Revision>, bytes: u64) -> Result<(), StoreError>;

    /// A walk has met damage within so many bytes. Names all damaged records of the first part of the file that has
    /// some, in order.
    fn damaged(&self, from: Bound<Revision>, bytes: u64) -> Result<Vec<Damaged>, StoreError>;

    /// Copies that part, with these records in the place of the damaged ones. The caller has checked them.
    fn mend(&self, whole: &BTreeMap<Revision, Bytes>) -> Result<Copied, StoreError>;

    /// Whether [`Parts::tidy`] has something to do.
    fn is_untidy(&self) -> bool;

    /// Takes one short step towards a file without space that nothing uses. Others read meanwhile. On a full disk
    /// this and [`Parts::copy_next`] may make all batches durable that were written.
    fn tidy(&self) -> Result<(), StoreError>;

    /// Copies the next part of the file that holds removed records, without them. The old part is free after the next
    /// durable batch. Others read meanwhile.
    fn copy_next(&self, from: Bound<Revision>) -> Result<Copied, StoreError>;

    /// Whether much space would be free but for readers of earlier moments.
    fn is_much_read(&self) -> Result<bool, StoreError>;

    /// Gives some free space back to the file system, and says how many bytes.
    fn give_back(&self) -> Result<u64, StoreError>;
}
