//! Checksums over all readable records, to compare members.

use super::complete::Walk;
use super::forgotten::Checksum;
use super::memory::State;
use super::range::View;
use super::readable::Readable;
use super::record::Record;
use super::storage::guarded;
use super::{AppliedMark, Applies, Store, StoreError};
use crate::command::Rejected;
use crate::planted;

/// A checksum over history up to a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKv {
    /// The checksum.
    pub hash: u32,
    /// It covers history up to here.
    pub hash_revision: i64,
    /// The compaction whose remains the checksum covers; -1 for none. Checksums compare only if their
    /// compactions are equal.
    pub compact_revision: i64,
    /// The store's revision.
    pub revision: i64,
}

/// A checksum over the whole state; equal on all members that applied equally far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateHash {
    /// How far the log was applied.
    pub applied: AppliedMark,
    /// The store's revision.
    pub revision: i64,
    /// History below this cannot be read.
    pub compact_revision: i64,
    /// The checksum over records, revisions, cluster and proposals.
    pub hash: u32,
}

impl Store {
    /// CRC32C over the checksums of all readable records up to `revision` (0 or below: all), in order of
    /// revision. Each of them covers revision and record, and is held against the bytes in the file. Records that
    /// compaction made unreadable do not count, whether or not they are removed yet. Only at the very revision of the
    /// last compaction they do, while their checksums are [kept](super::forgotten).
    ///
    /// This is a definition of ours; it does not equal etcd's number.
    pub fn hash_kv(&self, revision: i64) -> Applies<HashKv> {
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

    /// What [`Store::hash_kv`] said before the compaction at `revision`, if that is the last one and can still be told.
    fn hash_before_compaction(&self, revision: i64) -> Result<Option<HashKv>, StoreError> {
        let (readable, forgotten) = {
            let memory = self.memory()?;
            (Readable::new(&memory), memory.forgotten.clone())
        };
        let is_last = readable.state.compact_revision == revision;
        let Some(forgotten) = forgotten.filter(|_| is_last) else { return Ok(None) };
        // What the index has yet to forget counts too.
        let view = View { is_forgetting: false, ..readable.view() };
        let compact_revision = forgotten.since;
        let hash = guarded(|| view.hash(revision, &forgotten.in_order()))?;
        Ok(Some(HashKv {
            hash,
            hash_revision: revision,
            compact_revision,
            revision: view.revision,
        }))
    }

    /// The checksum that tells members apart that should be equal.
    pub fn state_hash(&self) -> Result<StateHash, StoreError> {
        // What readers see and what the writer keeps to itself are of one moment while no batch runs.
        let (readable, marks) = {
            let memory = self.memory()?;
            let State { applied, revision, compact_revision, .. } = memory.state;
            let marks = (applied, revision, compact_revision);
            let marks = postcard::to_stdvec(&(
                marks,
                &*memory.cluster,
                &memory.proposals,
                memory.leases.granted(),
            ))
            .expect("values of ours always serialize");
            (Readable::new(&memory), marks)
        };
        let State { applied, revision, compact_revision, .. } = readable.state;
        let hash = guarded(|| readable.view().hash(revision, &[]))?;
        let hash = crc32c::crc32c_append(hash, &marks);
        Ok(StateHash { applied, revision, compact_revision, hash })
    }
}

impl View<'_> {
    /// The `forgotten` changes, which are in order, count in their places among the records.
    fn hash(&self, revision: i64, forgotten: &[Checksum]) -> Result<u32, StoreError> {
        if planted!("M19") {
            return Ok(0);
        }
        let (mut hash, mut walk) = (0, Walk::default());
        let mut add = |crc: u32| hash = crc32c::crc32c_append(hash, &crc.to_le_bytes());
        let mut forgotten = forgotten.iter().peekable();
        // Also what is newer is looked at: only all of it together can be held against the index.
        self.records.scan(walk.rest(), &mut |at, sealed| {
            walk.meet(at)?;
            let mut is_hashed = at.main <= revision;
            if self.is_removing {
                let record = Record::look(at, sealed)?;
                if !self.index.holds(record.key, at) {
                    return Ok(true);
                }
                is_hashed &= !self.is_to_be_forgotten(record.key, at);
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
