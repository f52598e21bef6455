//! Mends damaged records with those of another store. A record never changes, so every member has the same bytes for
//! a revision.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::Store;
use crate::mvcc::StoreError;
use crate::mvcc::record::{Record, Revision};
use crate::mvcc::storage::{Copied, Damaged, guarded};

/// The damaged records of one part of the file, and the whole ones that came for them. It holds no more bytes than
/// that part.
#[derive(Debug)]
pub(crate) struct Damage {
    /// The first and the last damaged record.
    pub(crate) first: Revision,
    pub(crate) last: Revision,
    lacking: BTreeMap<Revision, Damaged>,
    whole: BTreeMap<Revision, Bytes>,
}

impl Damage {
    /// The records that have not come yet, in order, each with its bytes.
    pub(crate) fn lacking(&self) -> impl ExactSizeIterator<Item = (Revision, u32)> {
        self.lacking.values().map(|damaged| (damaged.revision, damaged.len))
    }

    /// Whether all records have come.
    pub(crate) fn has_all(&self) -> bool {
        self.lacking.is_empty()
    }

    /// Takes a record that is lacking, if it has the length and the checksum of its own outline.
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
    /// What [`Store::scrub`] has failed on with the same arguments, if other records can mend that.
    pub(crate) fn damage(
        &self,
        after: Option<Revision>,
        bytes_max: usize,
    ) -> Result<Option<Damage>, StoreError> {
        self.check_whole()?;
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

    /// Records for another store, until they have so many bytes. Those that are missing or damaged here are left out.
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

    /// Writes the damaged part of the file anew, and makes the state durable. False if a record is still lacking, or
    /// the disk has no room.
    pub(crate) fn mend(&self, damage: &Damage) -> Result<bool, StoreError> {
        if !damage.has_all() {
            return Ok(false);
        }
        match self.rearrange(|parts| parts.mend(&damage.whole))? {
            Copied::NoRoom => Ok(false),
            // A compaction may have removed that part meanwhile.
            Copied::Upto(_) | Copied::Nothing => self.flush().map(|_| true),
        }
    }
}
