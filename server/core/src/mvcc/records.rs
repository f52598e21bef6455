//! A point-in-time view of all records: those in the backend, followed by the *recent* ones in the write buffer.
//!
//! Applying a change appends it to the write buffer. The buffer is written to the backend in the background: when it is
//! large enough, when compaction has records to remove, and on a flush. The writer waits for the backend only when the
//! buffer exceeds [`StoreLimits::unstored_bytes`](crate::limits::StoreLimits::unstored_bytes). Until then, the WAL is
//! enough to recover the buffered changes after a crash.

use std::fmt;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, RwLock, RwLockReadGuard};

use bytes::Bytes;

use super::StoreError;
use super::record::{Record, Revision};
use super::storage::{ReadView, ScanRange, Scanned, Visit};

/// The number of buffered records that a scan copies per lock acquisition. This limits how long the writer waits.
const SCAN_BATCH: usize = 64;

/// Returns the error for a record that is in the index but not in the file.
fn missing(revision: Revision) -> StoreError {
    StoreError::Corrupt(format!("the record of revision {revision} is missing"))
}

/// Stored and buffered records at one point in time. A record added to one clone is not visible to the others.
#[derive(Clone)]
pub(crate) struct Records {
    stored: Arc<dyn ReadView>,
    /// The append-only write buffer, shared between clones. Its records are newer than all stored ones.
    recent: Arc<RwLock<Vec<(Revision, Bytes)>>>,
    /// The length of the prefix of `recent` that this view can see.
    count: usize,
    /// The size of that prefix in bytes, excluding revisions.
    bytes: usize,
}

impl Records {
    /// Returns a view of `stored` with an empty write buffer.
    pub(crate) fn stored(stored: Arc<dyn ReadView>) -> Records {
        Records { stored, recent: Arc::default(), count: 0, bytes: 0 }
    }

    /// Returns the view after the first `taken` buffered records were written. `stored` is the backend's new view.
    pub(crate) fn after(&self, taken: usize, stored: Arc<dyn ReadView>) -> Records {
        let recent = self.recent()[taken..].to_vec();
        let bytes = recent.iter().map(|(_, sealed)| sealed.len()).sum();
        Records { stored, count: recent.len(), bytes, recent: Arc::new(RwLock::new(recent)) }
    }

    /// Appends a record, which must be newer than all others.
    pub(crate) fn add(&mut self, revision: Revision, sealed: Bytes) {
        let mut recent = self.recent.write().expect("lock poisoned");
        assert_eq!(recent.len(), self.count, "only the newest view may add records");
        let last = recent.last().map(|(last, _)| *last);
        assert!(
            last.is_none_or(|last| last < revision),
            "revision {revision} is not above {last:?}"
        );
        self.bytes += sealed.len();
        self.count += 1;
        recent.push((revision, sealed));
    }

    /// Returns the records not yet written to the backend.
    pub(crate) fn recent(&self) -> RwLockReadGuard<'_, Vec<(Revision, Bytes)>> {
        self.recent.read().expect("lock poisoned")
    }

    /// Returns the size of the buffered records in bytes.
    pub(crate) fn recent_bytes(&self) -> usize {
        self.bytes
    }

    /// Reads the records at `revisions`, which must be ascending and must all exist. The results share one buffer, for
    /// which `bytes` is a capacity hint.
    pub(crate) fn get_all(
        &self,
        revisions: &[Revision],
        bytes: usize,
    ) -> Result<Vec<Record>, StoreError> {
        let first_recent = self.recent().first().map(|(first, _)| *first);
        let stored = revisions.partition_point(|at| first_recent.is_none_or(|first| *at < first));
        let (mut all, mut ends) = (Vec::with_capacity(bytes), Vec::with_capacity(stored));
        self.stored.each(&revisions[..stored], &mut |revision, sealed| {
            let is_next = revisions.get(ends.len()) == Some(&revision);
            if is_next {
                all.extend_from_slice(sealed);
                ends.push(all.len());
            }
            Ok(is_next)
        })?;
        let (all, mut begin) = (Bytes::from(all), 0);
        let mut records = Vec::with_capacity(revisions.len());
        for (revision, end) in revisions.iter().zip(ends) {
            records.push(Record::look(*revision, &all[begin..end])?.within(&all));
            begin = end;
        }
        for revision in &revisions[records.len()..] {
            let sealed = self.get_recent(*revision).ok_or_else(|| missing(*revision))?;
            records.push(Record::look(*revision, &sealed)?.within(&sealed));
        }
        Ok(records)
    }

    /// Returns whether a stored record is small and can be read without disk I/O.
    pub(crate) fn is_cached(&self, revision: Revision) -> bool {
        self.stored.is_cached(revision)
    }

    /// Returns whether a record is in the write buffer.
    pub(crate) fn is_recent(&self, revision: Revision) -> bool {
        self.get_recent(revision).is_some()
    }

    fn get_recent(&self, revision: Revision) -> Option<Bytes> {
        let recent = &self.recent()[..self.count];
        let place = recent.binary_search_by_key(&revision, |(at, _)| *at).ok()?;
        Some(recent[place].1.clone())
    }

    /// Visits the records in `range` in revision order, until `visit` returns false.
    pub(crate) fn scan(&self, range: ScanRange, visit: &mut Visit<'_>) -> Scanned {
        if !self.stored.records(range, visit)? {
            return Ok(false);
        }
        let mut place = match range.0 {
            Bound::Unbounded => 0,
            Bound::Included(from) => self.recent().partition_point(|(at, _)| *at < from),
            Bound::Excluded(from) => self.recent().partition_point(|(at, _)| *at <= from),
        };
        while place < self.count {
            let piece = self.recent()
                [place..self.count.min(place + crate::threshold!(SCAN_BATCH, 1))]
                .to_vec();
            place += piece.len();
            for (revision, sealed) in &piece {
                if !range.contains(revision) {
                    return Ok(true);
                }
                if !visit(*revision, sealed)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}

impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} buffered records, {} bytes", self.count, self.bytes)
    }
}
