//! Repairs corrupt records with copies from another member. Records are immutable, so all members have the same bytes
//! for a revision.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::Store;
use crate::mvcc::StoreError;
use crate::mvcc::record::{Record, Revision};
use crate::mvcc::storage::{Copied, Damaged, guarded};

/// The corrupt records of one segment, and the replacements received so far. It holds at most one segment of data.
#[derive(Debug)]
pub struct Damage {
    /// The revisions of the first and the last corrupt record.
    pub first: Revision,
    pub last: Revision,
    lacking: BTreeMap<Revision, Damaged>,
    whole: BTreeMap<Revision, Bytes>,
}

impl Damage {
    /// Returns the revision and size of each record that still needs a replacement, in order.
    pub(crate) fn lacking(&self) -> impl ExactSizeIterator<Item = (Revision, u32)> {
        self.lacking.values().map(|damaged| (damaged.revision, damaged.len))
    }

    /// Returns whether all replacements have arrived.
    pub fn has_all(&self) -> bool {
        self.lacking.is_empty()
    }

    /// Accepts a replacement if its length and checksum match the local outline. Returns whether it was accepted.
    pub(crate) fn take(&mut self, revision: Revision, sealed: Bytes) -> bool {
        let fits = self.lacking.get(&revision).is_some_and(|own| {
            sealed.len() == own.len as usize
                && Record::crc(revision, &sealed).is_ok_and(|crc| crc == own.crc)
        });
        if fits {
            self.lacking.remove(&revision);
            self.whole.insert(revision, sealed);
        }
        fits
    }
}

impl Store {
    /// Locates the corrupt records after [`Store::scrub`] failed with the same arguments, if they can be repaired.
    pub fn damage(
        &self,
        after: Option<Revision>,
        bytes_max: usize,
    ) -> Result<Option<Damage>, StoreError> {
        self.check_not_failed()?;
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let Some(parts) = self.storage.parts() else { return Ok(None) };
        let found = guarded(|| parts.damaged(from, bytes_max as u64))?;
        let (Some(first), Some(last)) = (found.first(), found.last()) else { return Ok(None) };
        let lacking = found.iter().map(|damaged| (damaged.revision, *damaged)).collect();
        Ok(Some(Damage {
            first: first.revision,
            last: last.revision,
            lacking,
            whole: BTreeMap::new(),
        }))
    }

    /// Returns about `bytes_max` bytes of records for repairing another member. Skips missing and corrupt records.
    pub(crate) fn lend(
        &self,
        revisions: &[Revision],
        bytes_max: usize,
    ) -> Result<Vec<(Revision, Bytes)>, StoreError> {
        self.read(|view| {
            let (mut lent, mut bytes) = (Vec::new(), 0);
            for wanted in revisions {
                let only = (Bound::Included(*wanted), Bound::Included(*wanted));
                view.records.scan(only, &mut |revision, sealed| {
                    if Record::look(revision, sealed).is_ok() {
                        bytes += sealed.len();
                        lent.push((revision, Bytes::copy_from_slice(sealed)));
                    }
                    Ok(false)
                })?;
                if bytes >= bytes_max {
                    break;
                }
            }
            Ok(lent)
        })
    }

    /// Rewrites the corrupt segment and flushes the store. Returns false if a replacement is still missing or the disk
    /// is full.
    pub fn mend(&self, damage: &Damage) -> Result<bool, StoreError> {
        if !damage.has_all() {
            return Ok(false);
        }
        match self.rearrange(|parts| parts.mend(&damage.whole))? {
            Copied::NoRoom => Ok(false),
            // `Nothing` means that a compaction has removed the segment in the meantime.
            Copied::Upto(_) | Copied::Nothing => self.flush().map(|_| true),
        }
    }
}
