//! Hashes over all readable records, for comparing members.

use super::memory::State;
use super::pruned_checksums::Checksum;
use super::range::View;
use super::read_state::ReadState;
use super::record::Record;
use super::scan_check::ScanCursor;
use super::storage::guarded;
use super::{AppliedMark, ApplyResult, Store, StoreError};
use crate::command::Rejected;
use crate::planted;

/// A hash of the key-value history up to a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKv {
    /// The hash.
    pub hash: u32,
    /// The highest revision that the hash covers.
    pub hash_revision: i64,
    /// The compact revision that the hash reflects; -1 for none. Hashes are comparable only if this is equal.
    pub compact_revision: i64,
    /// The current store revision.
    pub revision: i64,
}

/// A hash of the whole state. It is equal on all members at the same applied index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateHash {
    /// The last applied log entry.
    pub applied: AppliedMark,
    /// The current store revision.
    pub revision: i64,
    /// The compact revision.
    pub compact_revision: i64,
    /// The hash of records, revisions, cluster metadata, proposals, leases and users.
    pub hash: u32,
}

impl Store {
    /// Returns a CRC32C over the checksums of all readable records up to `revision` (0 or below for all), in revision
    /// order. Each record's checksum covers its revision and contents, and is verified against the file.
    ///
    /// Compacted records are excluded, whether or not they are removed yet. The exception is a hash exactly at the last
    /// compact revision, which includes them while their checksums are [retained](super::pruned_checksums).
    ///
    /// The result differs from the hash that etcd computes for the same data.
    pub fn hash_kv(&self, revision: i64) -> ApplyResult<HashKv> {
        let _timer = self.meters.as_ref().map(|meters| meters.time(|it| &it.kv_hashes));
        if revision > 0
            && revision == self.compact_revision()
            && let Some(hashed) = self.hash_before_compaction(revision)?
        {
            return Ok(Ok(hashed));
        }
        self.read(|view| {
            let compact_revision = view.state.compact_revision;
            if revision > view.revision {
                return Ok(Err(Rejected::FutureRevision));
            }
            if revision > 0 && revision < compact_revision {
                return Ok(Err(Rejected::Compacted));
            }
            let hash_revision = if revision <= 0 { view.revision } else { revision };
            let hash = view.hash(hash_revision, &[])?;
            Ok(Ok(HashKv { hash, hash_revision, compact_revision, revision: view.revision }))
        })
    }

    /// Returns the hash from before the compaction at `revision`, if it is the latest and its checksums are retained.
    fn hash_before_compaction(&self, revision: i64) -> Result<Option<HashKv>, StoreError> {
        let (readable, forgotten) = {
            let memory = self.memory()?;
            (ReadState::new(&memory), memory.forgotten.clone())
        };
        let is_last = readable.state.compact_revision == revision;
        let Some(forgotten) = forgotten.filter(|_| is_last) else { return Ok(None) };
        // Include compacted changes that are not pruned from the index yet.
        let view = View { is_pruning: false, ..readable.view() };
        let compact_revision = forgotten.since;
        let hash = guarded(|| view.hash(revision, &forgotten.in_order()))?;
        Ok(Some(HashKv {
            hash,
            hash_revision: revision,
            compact_revision,
            revision: view.revision,
        }))
    }

    /// Returns a hash of the whole state, for detecting members that have diverged.
    pub fn state_hash(&self) -> Result<StateHash, StoreError> {
        let _timer = self.meters.as_ref().map(|meters| meters.time(|it| &it.hashes));
        // The lock excludes the writer, so the records and the metadata are from the same applied index.
        let (readable, marks) = {
            let memory = self.memory()?;
            let State { applied, revision, compact_revision, .. } = memory.state;
            let marks = (applied, revision, compact_revision);
            let mut marks = postcard::to_stdvec(&(
                marks,
                &*memory.cluster,
                &memory.proposals,
                memory.leases.granted(),
            ))
            .expect("store metadata always serializes");
            marks.extend(memory.auth.digest().iter().flat_map(|digest| digest.to_le_bytes()));
            (ReadState::new(&memory), marks)
        };
        let State { applied, revision, compact_revision, .. } = readable.state;
        let hash = guarded(|| readable.view().hash(revision, &[]))?;
        let hash = crc32c::crc32c_append(hash, &marks);
        Ok(StateHash { applied, revision, compact_revision, hash })
    }
}

impl View<'_> {
    /// Hashes the records up to `revision`, merging in the sorted `forgotten` checksums by revision.
    fn hash(&self, revision: i64, forgotten: &[Checksum]) -> Result<u32, StoreError> {
        if planted!("hash_always_zero") {
            return Ok(0);
        }
        let (mut hash, mut walk) = (0, ScanCursor::default());
        let mut add = |crc: u32| hash = crc32c::crc32c_append(hash, &crc.to_le_bytes());
        let mut forgotten = forgotten.iter().peekable();
        // Scan newer records too: only the digest of all records can be verified against the index.
        self.records.scan(walk.rest(), &mut |at, sealed| {
            walk.meet(at)?;
            let mut is_hashed = at.main <= revision;
            if self.is_removing {
                let record = Record::look(at, sealed)?;
                if !self.index.holds(record.key, at) {
                    return Ok(true);
                }
                is_hashed &= !self.awaits_pruning(record.key, at);
            }
            let crc = Record::crc(at, sealed)?;
            walk.count(at, sealed);
            if is_hashed {
                while let Some((_, crc)) = forgotten.next_if(|(earlier, _)| *earlier < at) {
                    add(*crc);
                }
                add(crc);
            }
            Ok(true)
        })?;
        for (_, crc) in forgotten {
            add(*crc);
        }
        walk.check(self.index)?;
        Ok(hash)
    }
}
