//! The records of one moment: those that the storage has, and behind them the *recent* ones, which it is yet
//! to take.
//!
//! A change is applied by putting it here. The storage takes recent records many at a time, beside the writer: when
//! they hold enough bytes, when a compaction has something to remove, and when the state is to be durable. The writer
//! waits for the storage only when they hold too much
//! ([`StoreLimits::unstored_bytes`](crate::limits::StoreLimits::unstored_bytes)). Until the storage has them only the
//! log has them on the disk, which is all that a crash needs.

use std::fmt;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, RwLock, RwLockReadGuard};

use bytes::Bytes;

use super::StoreError;
use super::record::{Record, Revision};
use super::storage::{ReadView, ScanRange, Scanned, Visit};

/// Recent records that a walk takes at a time: the writer waits no longer.
const PIECE: usize = 64;

/// A record that the index names is gone.
fn missing(revision: Revision) -> StoreError {
    StoreError::Corrupt(format!("revision {revision} is missing"))
}

/// See the head of the file. Clones are other moments of the same records: whoever adds one sees it alone.
#[derive(Clone)]
pub(crate) struct Records {
    stored: Arc<dyn ReadView>,
    /// Only ever added to. All of them are newer than those that are stored.
    recent: Arc<RwLock<Vec<(Revision, Bytes)>>>,
    /// So many of the recent ones belong to this moment.
    count: usize,
    /// What these hold, revisions left out.
    bytes: usize,
}

impl Records {
    /// What the storage has, and nothing more.
    pub(crate) fn stored(stored: Arc<dyn ReadView>) -> Records {
        Records { stored, recent: Arc::default(), count: 0, bytes: 0 }
    }

    /// The newest moment after the storage has taken the first `taken` recent records, and shows `stored`.
    pub(crate) fn after(&self, taken: usize, stored: Arc<dyn ReadView>) -> Records {
        let recent = self.recent()[taken..].to_vec();
        let bytes = recent.iter().map(|(_, sealed)| sealed.len()).sum();
        Records { stored, count: recent.len(), bytes, recent: Arc::new(RwLock::new(recent)) }
    }

    /// Adds a record, newer than all others.
    pub(crate) fn add(&mut self, revision: Revision, sealed: Vec<u8>) {
        let mut recent = self.recent.write().expect("nobody panics here");
        assert_eq!(recent.len(), self.count, "records are added to the newest moment only");
        let last = recent.last().map(|(last, _)| *last);
        assert!(last.is_none_or(|last| last < revision), "{revision} follows {last:?}");
        self.bytes += sealed.len();
        self.count += 1;
        recent.push((revision, sealed.into()));
    }

    /// Those that the storage is yet to take.
    pub(crate) fn recent(&self) -> RwLockReadGuard<'_, Vec<(Revision, Bytes)>> {
        self.recent.read().expect("nobody panics here")
    }

    /// Bytes of those.
    pub(crate) fn recent_bytes(&self) -> usize {
        self.bytes
    }

    /// Records by their revisions, which rise; all of them are there. They share one piece of memory, for which
    /// about so many bytes are needed.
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

    /// Whether a record that the storage has would be read in next to no time.
    pub(crate) fn is_cached(&self, revision: Revision) -> bool {
        self.stored.is_cached(revision)
    }

    /// Whether a record is in memory.
    pub(crate) fn is_recent(&self, revision: Revision) -> bool {
        self.get_recent(revision).is_some()
    }

    fn get_recent(&self, revision: Revision) -> Option<Bytes> {
        let recent = &self.recent()[..self.count];
        let place = recent.binary_search_by_key(&revision, |(at, _)| *at).ok()?;
        Some(recent[place].1.clone())
    }

    /// Shows the records of a range, in order, until `visit` says that it has enough.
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
            let piece = self.recent()[place..self.count.min(place + PIECE)].to_vec();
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
        write!(f, "{} records are yet to be stored, {} bytes", self.count, self.bytes)
    }
}
