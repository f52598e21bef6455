//! The state in segments: records are written once, many together, and never changed in place.
//!
//! | word | meaning |
//! |---|---|
//! | segment | records of consecutive revisions, one behind another, and then their outlines ([`segment`]) |
//! | manifest | names every segment and its removed records, the leases, and the values by name ([`manifest`]) |
//! | mark | says where the manifest lies; the file begins with two copies |
//! | commit | makes a new manifest durable, and then a mark that points to the manifest |
//! | retired | of a segment: the tables name it no more, but an older manifest or a reader may |
//!
//! New records wait in memory until they fill a segment, or until a commit. A start reads the manifest and the
//! outlines, and no value. A removal sets a bit. A segment whose records are all removed retires; others are written
//! anew when too much of the file is removed records ([`tidy`]). Nothing is written where the last commit or a
//! reader still needs the bytes. Space that stays free goes back to the file system ([`space`]).

mod blob;
mod list;
mod manifest;
mod places;
mod salvage;
mod segment;
mod space;
mod state;
mod tables;
mod tidy;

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
use manifest::Mark;
pub(crate) use salvage::{Found, Remains};
use state::State;

/// See the head of the file.
pub(super) struct Segments {
    /// Held while the file is written to. Readers have their tables, and do not come here.
    state: Mutex<State>,
    /// What the state said after its last change.
    size: AtomicU64,
    is_untidy: AtomicBool,
}

impl Segments {
    /// Whether the first two blocks of a file hold a mark.
    pub(super) fn owns(begin: &[u8]) -> bool {
        Mark::copies(begin).iter().any(Option::is_some)
    }

    /// Begins in an empty file. The file is no state before the first commit.
    pub(super) fn begin(
        file: Box<dyn StateFile>,
        segment_bytes: usize,
    ) -> Result<Segments, StoreError> {
        State::begin(file.into(), segment_bytes as u64).map(Segments::of)
    }

    /// Reads the manifest of a file.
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
        self.state.lock().expect("whoever panics here has left the store failed")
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
            if !held.segment.has_whole_outlines(&*tables.file)? {
                self.state().note_damage(held.last);
                is_whole = false;
            }
        }
        if range.1 == Bound::Unbounded {
            is_whole &= self.state().has_whole_manifest()?;
        }
        Ok(is_whole)
    }

    fn forget_cached(&self, from: Bound<Revision>, bytes: u64) -> Result<(), StoreError> {
        let tables = self.state().tables();
        let mut left = bytes;
        for held in tables.from(from) {
            let unread = held.bytes_from(&*tables.file, from)?;
            // What the walk has read of a segment stays in the cache.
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

    fn is_untidy(&self) -> bool {
        self.is_untidy.load(Ordering::Relaxed)
    }

    fn tidy(&self) -> Result<(), StoreError> {
        self.change(State::tidy)
    }

    fn copy_next(&self, from: Bound<Revision>) -> Result<Copied, StoreError> {
        self.change(|state| state.copy_next(from))
    }

    fn is_much_read(&self) -> Result<bool, StoreError> {
        self.change(|state| Ok(state.is_much_read()))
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
