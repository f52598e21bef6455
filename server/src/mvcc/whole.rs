//! The whole store of one moment, for whoever copies it: its changes in the order of revisions, and its leases.

use std::collections::BTreeMap;

use super::complete::Walk;
use super::memory::State;
use super::readable::Readable;
use super::record::{Record, Revision};
use super::storage::guarded;
use super::{AppliedMark, Lease, Store, StoreError};
use crate::command::KeyValue;

/// See the head of the file. The store has to stay open as long.
pub struct Whole {
    readable: Readable,
    leases: BTreeMap<i64, Lease>,
}

/// Where a store stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// How far the log is applied.
    pub applied: AppliedMark,
    /// The newest revision.
    pub revision: i64,
    /// History below this cannot be read; -1 for all of it.
    pub compact_revision: i64,
}

impl Store {
    /// The store as it is now; later changes are not seen.
    pub fn whole(&self) -> Result<Whole, StoreError> {
        // Leases and records are of one moment while no batch runs.
        let memory = self.memory()?;
        Ok(Whole { readable: Readable::new(&memory), leases: memory.leases.granted().clone() })
    }
}

impl Whole {
    /// Where the store stands.
    pub fn standing(&self) -> Standing {
        let State { applied, revision, compact_revision, .. } = self.readable.state;
        Standing { applied, revision, compact_revision }
    }

    /// All leases, by id.
    pub fn leases(&self) -> &BTreeMap<i64, Lease> {
        &self.leases
    }

    /// The next changes of a walk, until they hold so many bytes; none at the end. A deletion has version 0.
    ///
    /// # Errors
    /// [`StoreError::Record`] when a record is damaged. [`StoreError::Corrupt`] at the end, when one is missing.
    pub fn changes(
        &self,
        walk: &mut Walk,
        bytes_max: usize,
    ) -> Result<Vec<(Revision, KeyValue)>, StoreError> {
        let Readable { records, index, is_removing, .. } = &self.readable;
        guarded(|| {
            let (mut changes, mut bytes) = (Vec::new(), 0);
            records.scan(walk.rest(), &mut |revision, sealed| {
                walk.meet(revision)?;
                let record = Record::open(revision, sealed)?;
                if *is_removing && !index.holds(&record.key, revision) {
                    return Ok(true);
                }
                walk.count(revision, sealed);
                if self.readable.view().is_to_be_forgotten(&record.key, revision) {
                    return Ok(true);
                }
                bytes += sealed.len();
                changes.push((revision, record.into_kv(revision.main)));
                let is_enough = bytes >= bytes_max;
                Ok(!is_enough)
            })?;
            if changes.is_empty() {
                walk.check(index)?;
            }
            Ok(changes)
        })
    }
}
