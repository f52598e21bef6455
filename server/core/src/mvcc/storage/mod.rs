//! The storage backend interface, and its two implementations: segments and redb.
//!
//! A backend keeps three tables in one file: records by revision, leases by id, and metadata by name. All values are
//! checksummed by the store ([`record::seal`]), so a backend need not be trusted to return them intact. A backend
//! writes a [`Batch`] atomically and provides point-in-time views ([`ReadView`]). Types of a backend's library must not
//! leak out of its module.
//!
//! A backend must implement seven operations: `write`, `view`, `size`, and four reads on a view. [`Parts`] is optional.

mod checksummed_file;
mod guard;
mod parts;
mod redb;
mod segments;

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;

use super::StoreError;
use super::record::{self, Outline, Revision};
use crate::limits::StoreLimits;
use crate::platform::StateFile;

pub use guard::guarded;
pub use guard::{is_damage, panics_are_caught};
pub(crate) use parts::{Copied, Damaged, Parts};
use redb::Redb;
use segments::Segments;
pub(crate) use segments::{DamagedFile, Found};

/// The size of the file prefix that identifies the backend, in bytes.
const BEGIN_BYTES: u64 = 8 << 10;

/// A storage backend on one file. Dropping it closes the file.
pub(crate) trait Storage: fmt::Debug + Send + Sync {
    /// Writes a batch atomically. With `is_durable`, it survives a power loss once this returns. Otherwise a crash may
    /// roll the file back to the last durable batch.
    fn write(&self, batch: &Batch<'_>, is_durable: bool) -> Result<(), StoreError>;

    /// Returns a point-in-time view of all batches written so far.
    fn view(&self) -> Result<Arc<dyn ReadView>, StoreError>;

    /// Returns the in-place maintenance interface, if the backend supports it.
    fn parts(&self) -> Option<&(dyn Parts + 'static)> {
        None
    }

    /// Compacts a newly written file. There are no concurrent readers or writers.
    fn tighten(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Returns the file's disk usage in bytes.
    fn size(&self) -> u64;
}

/// An immutable point-in-time view of the tables. The backend must stay open while it is in use.
pub(crate) trait ReadView: Send + Sync {
    /// Visits the records at `revisions`, which must be ascending. Missing records are skipped.
    fn each(&self, revisions: &[Revision], visit: &mut Visit<'_>) -> Scanned;

    /// Returns whether a record is small and can be read without disk I/O.
    fn is_cached(&self, _revision: Revision) -> bool {
        false
    }

    /// Visits the records in `range` in revision order, until `visit` returns false.
    fn records(&self, range: ScanRange, visit: &mut Visit<'_>) -> Scanned;

    /// Visits the outlines of the records after `after` in order: at least `enough` of them, or all that remain.
    fn outlines(
        &self,
        after: Option<Revision>,
        enough: usize,
        show: &mut VisitOutline<'_>,
    ) -> Result<(), StoreError> {
        let rest = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let mut shown = 0;
        let scanned = self.records(rest, &mut |revision, sealed| {
            show(&Outline::of(revision, sealed)?)?;
            shown += 1;
            Ok(shown < enough)
        });
        scanned.map(drop)
    }

    /// Returns all sealed leases with their ids.
    fn leases(&self) -> Result<Vec<(i64, Vec<u8>)>, StoreError>;

    /// Returns the sealed metadata value `name`.
    fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError>;
}

/// A range of revisions.
pub(crate) type ScanRange = (Bound<Revision>, Bound<Revision>);

/// A visitor returns `true` to continue. A scan returns `true` if it reached the end of its range.
pub(crate) type Scanned = Result<bool, StoreError>;

/// A callback that receives a record's revision and sealed bytes.
pub(crate) type Visit<'a> = dyn FnMut(Revision, &[u8]) -> Scanned + 'a;

/// A callback that receives a record's outline.
pub(crate) type VisitOutline<'a> = dyn FnMut(&Outline<'_>) -> Result<(), StoreError> + 'a;

/// A set of table changes that are written atomically.
#[derive(Debug, Default)]
pub(crate) struct Batch<'a> {
    /// New records in revision order, all newer than the stored ones. The backend does not verify them.
    pub(crate) records: &'a [(Revision, Bytes)],
    /// Records to remove. They may include records of this batch.
    pub(crate) removed: &'a [Revision],
    /// Leases to write, or to delete if `None`.
    pub(crate) leases: Vec<(i64, Option<Vec<u8>>)>,
    /// Metadata values to write, or to delete if `None`.
    pub(crate) meta: Vec<(&'a str, Option<Vec<u8>>)>,
}

impl<'a> Batch<'a> {
    /// Adds a metadata value, sealed with a checksum.
    pub(crate) fn put<T: Serialize>(&mut self, name: &'a str, value: &T) {
        self.meta.push((name, Some(record::seal(name.as_bytes(), value))));
    }
}

/// Opens a file with the backend that wrote it, or initializes an empty one. Also returns whether the file is new.
pub(crate) fn open(
    file: Box<dyn StateFile>,
    limits: StoreLimits,
) -> Result<(Box<dyn Storage>, bool), StoreError> {
    let mut begin = vec![0; file.size().map_err(StoreError::Storage)?.min(BEGIN_BYTES) as usize];
    file.read(0, &mut begin).map_err(StoreError::Storage)?;
    // All zeros means corruption, unless creation crashed before its first fsync. Only the caller can tell which.
    let is_blank = begin.iter().all(|byte| *byte == 0);
    if Segments::owns(&begin) {
        Ok((Box::new(Segments::open(file, limits.segment_bytes)?), false))
    } else if begin.is_empty() && !limits.is_redb {
        Ok((Box::new(Segments::begin(file, limits.segment_bytes)?), true))
    } else if is_journal(&begin) {
        Err(StoreError::Journal)
    } else if is_blank && limits.is_redb || begin.starts_with(b"redb") {
        let (redb, is_new) = Redb::open(file, limits.cache_bytes)?;
        Ok((Box::new(redb), is_new))
    } else {
        Err(StoreError::Corrupt("unrecognized file header".to_owned()))
    }
}

/// Returns whether a file has the `--state-journal` header: a length byte, then four sealed integers.
fn is_journal(begin: &[u8]) -> bool {
    let sealed = begin.split_first().and_then(|(len, rest)| rest.get(..usize::from(*len)));
    let mark = sealed.and_then(|sealed| record::open::<(u64, u64, u64, u32)>(&[], sealed).ok());
    mark.is_some_and(|(magic, ..)| magic.to_le_bytes() == *b"mettle-j")
}
