//! Reads the state of one moment, chunk by chunk, while the store goes on.

use bytes::Bytes;
use serde::Serialize;

use super::{Chunk, Frame, SECTION_VERSION, SNAPSHOT_VERSION, Section, SnapshotHead};
use crate::consensus::types::SnapshotMark;
use crate::mvcc::complete::Walk;
use crate::mvcc::index::Index;
use crate::mvcc::memory::Memory;
use crate::mvcc::record::{self, Record};
use crate::mvcc::records::Records;
use crate::mvcc::storage::guarded;
use crate::mvcc::{Store, StoreError};
use crate::probe;

/// What a chunk has beside its piece of the stream, at most: checksum, flag and length.
const CHUNK_OVERHEAD_BYTES: usize = 16;

/// A snapshot that is being read.
pub struct Export {
    records: Records,
    index: Index,
    /// Unreachable records may lie in the file.
    is_removing: bool,
    walk: Walk,
    /// The newest revision of that moment.
    newest: i64,
    cutter: Cutter,
    is_done: bool,
}

impl Store {
    /// Begins to read the state as it is now; also says how far that is.
    pub fn export(&self) -> Result<(SnapshotMark, Export), StoreError> {
        // Leases and records are of one moment while no batch runs.
        let memory = self.memory()?;
        let Memory { state, cluster, proposals, leases, index, records, .. } = &*memory;
        let mark = SnapshotMark {
            index: state.applied.index,
            term: state.applied.term,
            membership: cluster.membership.clone(),
        };
        let cluster_id = self.identity().cluster_id;
        let mut cutter = Cutter::new(self.limits().snapshot_chunk_bytes);
        cutter.head(&SnapshotHead { format: SNAPSHOT_VERSION, cluster_id });
        cutter.frame(Section::State, state);
        cutter.frame(Section::Cluster, &**cluster);
        cutter.frame(Section::Proposals, proposals);
        for lease in leases.granted() {
            cutter.frame(Section::Lease, &lease);
        }
        let export = Export {
            records: records.clone(),
            index: index.clone(),
            is_removing: memory.is_removing(),
            walk: Walk::default(),
            newest: state.revision,
            cutter,
            is_done: false,
        };
        if export.is_removing {
            probe!("snapshot begun during a compaction");
        }
        Ok((mark, export))
    }
}

impl Export {
    /// The next chunk; `None` after the last.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, StoreError> {
        if self.is_done {
            return Ok(None);
        }
        if let Some(chunk) = self.cutter.next() {
            return Ok(Some(chunk));
        }
        let Export { records, index, is_removing, walk, newest, cutter, is_done } = self;
        let mut chunk = None;
        let scanned = guarded(|| {
            records.scan(walk.rest(), &mut |revision, sealed| {
                assert!(revision.main <= *newest, "{revision} in a snapshot of revision {newest}");
                walk.meet(revision)?;
                // What rotted here stops this member, and not whoever takes the snapshot.
                let record = Record::look(revision, sealed)?;
                if !*is_removing || index.holds(record.key, revision) {
                    walk.count(revision, sealed);
                }
                cutter.frame(Section::Record, &Frame { revision, sealed });
                chunk = cutter.next();
                Ok(chunk.is_none())
            })
        });
        if scanned? {
            walk.check(index)?;
            *is_done = true;
            chunk = Some(cutter.end());
        }
        Ok(chunk)
    }
}

/// Cuts frames into chunks.
pub(super) struct Cutter {
    chunk_bytes: usize,
    /// Chunks cut so far.
    cut: u64,
    /// What is not cut yet, from `taken` on.
    rest: Vec<u8>,
    taken: usize,
}

impl Cutter {
    /// Into chunks of at most so many bytes.
    pub(super) fn new(chunk_bytes: usize) -> Cutter {
        assert!(chunk_bytes > CHUNK_OVERHEAD_BYTES, "chunks of {chunk_bytes} bytes");
        Cutter { chunk_bytes, cut: 0, rest: Vec::new(), taken: 0 }
    }

    pub(super) fn head(&mut self, head: &SnapshotHead) {
        self.add(&postcard::to_stdvec(head).expect("values of ours always serialize"));
    }

    pub(super) fn frame(&mut self, section: Section, body: &impl Serialize) {
        let frame = crate::encoding::behind(0, &(section as u8, SECTION_VERSION, body));
        self.add(&frame);
    }

    fn add(&mut self, bytes: &[u8]) {
        let len = u32::try_from(bytes.len()).expect("a record is far smaller than 4 GiB");
        self.rest.drain(..std::mem::take(&mut self.taken));
        self.rest.extend_from_slice(&len.to_le_bytes());
        self.rest.extend_from_slice(bytes);
    }

    /// The next chunk that is full, if there is more behind it.
    pub(super) fn next(&mut self) -> Option<Bytes> {
        let piece_bytes = self.chunk_bytes - CHUNK_OVERHEAD_BYTES;
        let end = self.taken + piece_bytes;
        (end < self.rest.len()).then(|| self.cut(end, false))
    }

    /// The last chunk. All that are full were taken before.
    pub(super) fn end(&mut self) -> Bytes {
        self.cut(self.rest.len(), true)
    }

    fn cut(&mut self, end: usize, last: bool) -> Bytes {
        let piece = &self.rest[self.taken..end];
        let chunk = record::seal(&self.cut.to_le_bytes(), &Chunk { last, piece });
        assert!(chunk.len() <= self.chunk_bytes, "a chunk of {} bytes", chunk.len());
        self.cut += 1;
        self.taken = end;
        chunk.into()
    }
}
