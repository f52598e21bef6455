//! Where the state lies: all that the store asks of a *backend*, and the backends.
//!
//! A backend keeps three tables in one file: records by revision, leases by id, and a few values by
//! name. All of them are sealed ([`record::seal`]), so that no backend has to be
//! trusted with what it gives back. It takes a [`Batch`] whole or not at all, and shows what it has as of one
//! moment ([`ReadView`]). No type of a backend's library leaves the backend's room.
//!
//! A backend has to bring seven operations: `write`, `view` and `size`, and four that read a view. It may bring
//! [`Parts`] too.

mod guard;
mod parts;
mod redb;
mod segments;
mod summed;

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;

use super::StoreError;
use super::record::{self, Outline, Revision};
use crate::limits::StoreLimits;
use crate::platform::StateFile;

pub(crate) use guard::guarded;
pub use guard::{is_damage, panics_are_caught};
pub(crate) use parts::{Copied, Damaged, Parts};
use redb::Redb;
use segments::Segments;
pub(crate) use segments::{Found, Remains};

/// Every backend writes something here first.
const BEGIN_BYTES: u64 = 8 << 10;

/// What keeps the state in a file. Dropping it closes the file.
pub(crate) trait Storage: fmt::Debug + Send + Sync {
    /// Writes a batch. It survives a power loss once this returns, if it is to be durable; else it may be lost
    /// with all that came after the last durable one.
    fn write(&self, batch: &Batch<'_>, is_durable: bool) -> Result<(), StoreError>;

    /// What was written so far.
    fn view(&self) -> Result<Arc<dyn ReadView>, StoreError>;

    /// What a backend can do whose file lies in parts.
    fn parts(&self) -> Option<&(dyn Parts + 'static)> {
        None
    }

    /// Closes the gaps in a file that was written just now. Nobody reads or writes meanwhile.
    fn tighten(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Bytes that the file takes on the disk.
    fn size(&self) -> u64;
}

/// The tables as of one moment; later batches do not change it. The storage has to stay open as long.
pub(crate) trait ReadView: Send + Sync {
    /// Shows records by their revisions, which rise. Those that are not there are left out.
    fn each(&self, revisions: &[Revision], visit: &mut Visit<'_>) -> Scanned;

    /// Whether a record is small, and would be read without waiting for the disk.
    fn is_cached(&self, _revision: Revision) -> bool {
        false
    }

    /// Shows the records of a range, in order, until `visit` says that it has enough.
    fn records(&self, range: ScanRange, visit: &mut Visit<'_>) -> Scanned;

    /// Shows the outlines of the records after a revision, in order: at least `enough` of them, or all.
    fn outlines(
        &self,
        after: Option<Revision>,
        enough: usize,
        show: &mut ShowOutline<'_>,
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

    /// All leases.
    fn leases(&self) -> Result<Vec<(i64, Vec<u8>)>, StoreError>;

    /// A value by name.
    fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError>;
}

/// Revisions from and to.
pub(crate) type ScanRange = (Bound<Revision>, Bound<Revision>);

/// Whether a walk over records goes on, or came to its end.
pub(crate) type Scanned = Result<bool, StoreError>;

/// Is shown a record's revision and its sealed bytes.
pub(crate) type Visit<'a> = dyn FnMut(Revision, &[u8]) -> Scanned + 'a;

/// Is shown a record's outline.
pub(crate) type ShowOutline<'a> = dyn FnMut(&Outline<'_>) -> Result<(), StoreError> + 'a;

/// Changes of the tables that happen together.
#[derive(Debug, Default)]
pub(crate) struct Batch<'a> {
    /// New records, in order, newer than all that were written before. The storage does not check them.
    pub(crate) records: &'a [(Revision, Bytes)],
    /// Records that go. They may be among the new ones.
    pub(crate) removed: &'a [Revision],
    /// Leases that are new or changed, and those that go.
    pub(crate) leases: Vec<(i64, Option<Vec<u8>>)>,
    /// Values by name, and those that go.
    pub(crate) meta: Vec<(&'a str, Option<Vec<u8>>)>,
}

impl<'a> Batch<'a> {
    /// Puts a value under a name.
    pub(crate) fn put<T: Serialize>(&mut self, name: &'a str, value: &T) {
        self.meta.push((name, Some(record::seal(name.as_bytes(), value))));
    }
}

/// Opens a file with the backend that wrote it, or begins a new one; says whether the file is new.
pub(crate) fn open(
    file: Box<dyn StateFile>,
    limits: StoreLimits,
) -> Result<(Box<dyn Storage>, bool), StoreError> {
    let mut begin = vec![0; file.size().map_err(StoreError::Storage)?.min(BEGIN_BYTES) as usize];
    file.read(0, &mut begin).map_err(StoreError::Storage)?;
    // Nothing but zeros is damage, unless the file's maker did not come to its first sync: the caller knows.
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
        Err(StoreError::Corrupt("it begins as no state file does".to_owned()))
    }
}

/// Whether a file begins as those of `--state-journal` did: a length, then a sealed mark of four numbers.
fn is_journal(begin: &[u8]) -> bool {
    let sealed = begin.split_first().and_then(|(len, rest)| rest.get(..usize::from(*len)));
    let mark = sealed.and_then(|sealed| record::open::<(u64, u64, u64, u32)>(&[], sealed).ok());
    mark.is_some_and(|(magic, ..)| magic.to_le_bytes() == *b"mettle-j")
}
