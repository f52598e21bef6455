//! The segment backend: a log-structured file in which records are written in groups and never modified in place.
//!
//! | term | meaning |
//! |---|---|
//! | segment | the records of a revision range, back to back, followed by their outlines ([`segment`]) |
//! | manifest | lists every segment and its removed records, the leases, and the metadata ([`manifest`]) |
//! | superblock | points to the manifest; the file begins with two copies |
//! | commit | makes a new manifest durable, and then a superblock that points to it |
//! | retired segment | no longer in the current tables, but an older manifest or a reader may still refer to it |
//!
//! New records are buffered in memory until they fill a segment, or until a commit. Startup reads the manifest and the
//! outlines, but no values. Removing a record sets a bit. A segment is retired when all its records are removed, and
//! partly live segments are rewritten when too much of the file is garbage ([`gc_policy`]). Blocks that the last
//! commit or a reader needs are never overwritten. Space that stays free is released to the file system ([`space`]).

mod blob;
mod gc_policy;
mod lease_log;
mod list;
mod manifest;
mod offsets;
mod pins;
mod salvage;
mod segment;
mod space;
mod state;
mod tables;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Bound, RangeBounds as _};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use super::{Batch, Copied, Damaged, Parts, ReadView, ScanRange, Storage};
use crate::mvcc::StoreError;
use crate::mvcc::record::Revision;
use crate::platform::StateFile;
use manifest::Superblock;
pub(crate) use salvage::{DamagedFile, Found};
use state::State;

/// A [`Storage`] on a file of immutable segments.
pub(super) struct Segments {
    /// The writer's state, locked during writes. Readers use their own copy of the tables and do not need this lock.
    state: Mutex<State>,
    /// Cached from `state` after each change, like `is_untidy`, so that reading it needs no lock.
    size: AtomicU64,
    is_untidy: AtomicBool,
}

impl Segments {
    /// Returns whether the first two blocks of a file contain a valid superblock.
    pub(super) fn owns(begin: &[u8]) -> bool {
        Superblock::copies(begin).iter().any(Option::is_some)
    }

    /// Initializes an empty file. The file is not a valid state file until the first commit.
    pub(super) fn begin(
        file: Box<dyn StateFile>,
        segment_bytes: usize,
    ) -> Result<Segments, StoreError> {
        State::begin(file.into(), segment_bytes as u64).map(Segments::of)
    }

    /// Opens an existing file by reading its manifest.
    pub(super) fn open(
        file: Box<dyn StateFile>,
        segment_bytes: usize,
    ) -> Result<Segments, StoreError> {
        State::open(file.into(), segment_bytes as u64).map(Segments::of)
    }

    fn of(state: State) -> Segments {
        let (size, is_untidy) = (state.size().into(), state.is_untidy().into());
        Segments { state: Mutex::new(state), size, is_untidy }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("lock poisoned: the store failed in an earlier panic")
    }

    fn change<T>(
        &self,
        change: impl FnOnce(&mut State) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut state = self.state();
        let value = change(&mut state)?;
        if cfg!(any(debug_assertions, madsim)) {
            state.check_invariants();
        }
        self.size.store(state.size(), Ordering::Relaxed);
        self.is_untidy.store(state.is_untidy(), Ordering::Relaxed);
        Ok(value)
    }
}

impl Storage for Segments {
    fn write(&self, batch: &Batch<'_>, is_durable: bool) -> Result<(), StoreError> {
        self.change(|state| state.write(batch, is_durable))
    }

    fn view(&self) -> Result<Arc<dyn ReadView>, StoreError> {
        Ok(self.state().tables())
    }

    fn parts(&self) -> Option<&(dyn Parts + 'static)> {
        Some(self)
    }

    fn size(&self) -> u64 {
        self.size.load(Ordering::Relaxed)
    }
}

impl Parts for Segments {
    fn is_whole(&self, range: ScanRange) -> Result<bool, StoreError> {
        let tables = self.state().tables();
        let mut is_whole = true;
        for held in tables.from(range.0).take_while(|held| range.contains(&held.last)) {
            if !held.segment.has_intact_outlines(&*tables.file)? {
                self.state().note_damage(held.last);
                is_whole = false;
            }
        }
        if range.1 == Bound::Unbounded {
            is_whole &= self.state().has_intact_manifest()?;
        }
        Ok(is_whole)
    }

    fn forget_cached(&self, from: Bound<Revision>, bytes: u64) -> Result<(), StoreError> {
        let tables = self.state().tables();
        let mut left = bytes;
        for held in tables.from(from) {
            let unread = held.bytes_from(&*tables.file, from)?;
            // Do not evict a segment that the scan has already started to read.
            if let Some(label) = held.segment.label().filter(|_| unread == held.alive.bytes) {
                label.extent().forget_cached(&*tables.file)?;
            }
            if unread >= left {
                break;
            }
            left -= unread;
        }
        Ok(())
    }

    fn damaged(&self, from: Bound<Revision>, bytes: u64) -> Result<Vec<Damaged>, StoreError> {
        let tables = self.state().tables();
        let mut passed = 0;
        for held in tables.from(from) {
            let damaged = held.damaged(&*tables.file)?;
            passed += held.bytes_from(&*tables.file, from)?;
            if !damaged.is_empty() || passed >= bytes {
                return Ok(damaged);
            }
        }
        Ok(Vec::new())
    }

    fn mend(&self, whole: &BTreeMap<Revision, Bytes>) -> Result<Copied, StoreError> {
        self.change(|state| state.mend(whole))
    }

    fn consolidate(&self) {
        self.state().consolidate();
    }

    fn is_untidy(&self) -> bool {
        self.is_untidy.load(Ordering::Relaxed)
    }

    fn tidy(&self) -> Result<(), StoreError> {
        self.change(State::tidy)
    }

    fn copy_next(&self, from: Bound<Revision>) -> Result<Copied, StoreError> {
        self.change(|state| state.copy_next(from))
    }

    fn has_much_pinned(&self) -> Result<bool, StoreError> {
        self.change(|state| Ok(state.has_much_pinned()))
    }

    fn give_back(&self) -> Result<u64, StoreError> {
        self.change(State::give_back)
    }
}

impl fmt::Debug for Segments {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "segments, {} bytes", self.size())
    }
}

#[cfg(test)]
mod tests;
