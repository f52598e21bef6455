//! Streams a point-in-time snapshot of the store in chunks, while writes continue.

use bytes::Bytes;
use serde::Serialize;

use super::{Chunk, Frame, SECTION_VERSION, SNAPSHOT_VERSION, Section, SnapshotHeader};
use crate::auth::AuthState;
use crate::consensus::types::SnapshotMark;
use crate::mvcc::index::Index;
use crate::mvcc::memory::Memory;
use crate::mvcc::record::{self, Record};
use crate::mvcc::records::Records;
use crate::mvcc::scan_check::ScanCursor;
use crate::mvcc::storage::guarded;
use crate::mvcc::{Store, StoreError};
use crate::{planted, probe};

/// The maximum framing overhead of a chunk in bytes: checksum, flag and length.
const CHUNK_OVERHEAD_BYTES: usize = 16;

/// A snapshot export in progress.
pub struct Export {
    records: Records,
    index: Index,
    /// Whether the file may still contain compacted records.
    is_removing: bool,
    walk: ScanCursor,
    /// The store revision of the snapshot.
    newest: i64,
    writer: ChunkWriter,
    is_keyless: bool,
    is_done: bool,
}

impl Store {
    /// Starts exporting the current state, and returns the snapshot's log position too.
    pub fn export(&self) -> Result<(SnapshotMark, Export), StoreError> {
        self.export_for(false)
    }

    /// Like [`Store::export`], but omits the keys and leases if the receiver `is_keyless`.
    pub fn export_for(&self, is_keyless: bool) -> Result<(SnapshotMark, Export), StoreError> {
        let is_keyless = is_keyless || self.limits().is_keyless;
        // The lock excludes the writer, so the leases and the records are from the same applied index.
        let memory = self.memory()?;
        let Memory { state, cluster, proposals, leases, index, records, .. } = &*memory;
        let mark = SnapshotMark {
            index: state.applied.index,
            term: state.applied.term,
            membership: cluster.membership.clone(),
        };
        let cluster_id = self.identity().cluster_id;
        let mut writer = ChunkWriter::new(self.limits().snapshot_chunk_bytes);
        writer.head(&SnapshotHeader { format: SNAPSHOT_VERSION, cluster_id });
        writer.frame(Section::State, state);
        if is_keyless && !self.limits().is_keyless {
            writer.frame(Section::Cluster, &memory.cluster_for_arbiter());
        } else {
            writer.frame(Section::Cluster, &**cluster);
        }
        writer.frame(Section::Proposals, proposals);
        if is_keyless {
            writer.frame(Section::Keyless, &());
        } else {
            for lease in leases.granted() {
                writer.frame(Section::Lease, &lease);
            }
        }
        writer.auth(&memory.auth);
        let export = Export {
            records: records.clone(),
            index: index.clone(),
            is_removing: memory.is_removing(),
            walk: ScanCursor::default(),
            newest: state.revision,
            writer,
            is_keyless,
            is_done: false,
        };
        if export.is_removing {
            probe!("snapshot begun during a compaction");
        }
        Ok((mark, export))
    }
}

impl Export {
    /// Returns the next chunk, or `None` after the last one.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, StoreError> {
        if self.is_done {
            return Ok(None);
        }
        if let Some(chunk) = self.writer.next() {
            return Ok(Some(chunk));
        }
        let Export { records, index, is_removing, walk, newest, writer, is_keyless, is_done } =
            self;
        if *is_keyless {
            *is_done = true;
            return Ok(Some(writer.end()));
        }
        let mut chunk = None;
        let scanned = guarded(|| {
            records.scan(walk.rest(), &mut |revision, sealed| {
                assert!(
                    revision.main <= *newest,
                    "record {revision} is newer than snapshot revision {newest}"
                );
                walk.meet(revision)?;
                // Verify each record, so that local corruption is reported here and not on the receiver.
                let record = Record::look(revision, sealed)?;
                if !*is_removing || index.holds(record.key, revision) {
                    walk.count(revision, sealed);
                }
                writer.frame(Section::Record, &Frame { revision, sealed });
                chunk = writer.next();
                Ok(chunk.is_none())
            })
        });
        if scanned? {
            walk.check(index)?;
            *is_done = true;
            chunk = Some(writer.end());
        }
        Ok(chunk)
    }
}

/// Encodes frames and splits the stream into chunks.
pub(super) struct ChunkWriter {
    chunk_bytes: usize,
    /// The number of chunks emitted so far.
    cut: u64,
    /// Encoded frames. The bytes from `taken` on are not emitted yet.
    rest: Vec<u8>,
    taken: usize,
}

impl ChunkWriter {
    /// Creates a splitter for chunks of at most `chunk_bytes` bytes.
    pub(super) fn new(chunk_bytes: usize) -> ChunkWriter {
        assert!(chunk_bytes > CHUNK_OVERHEAD_BYTES, "chunk size {chunk_bytes} is too small");
        ChunkWriter { chunk_bytes, cut: 0, rest: Vec::new(), taken: 0 }
    }

    pub(super) fn head(&mut self, head: &SnapshotHeader) {
        self.add(&postcard::to_stdvec(head).expect("a snapshot header always serializes"));
    }

    pub(super) fn frame(&mut self, section: Section, body: &impl Serialize) {
        let frame = crate::encoding::behind(0, &(section as u8, SECTION_VERSION, body));
        self.add(&frame);
    }

    /// Adds the auth section, unless it is unused. Releases without authentication reject a snapshot that has one.
    pub(super) fn auth(&mut self, auth: &AuthState) {
        if planted!("snapshot_omits_auth") {
            return;
        }
        if auth.is_used() {
            self.frame(Section::Auth, auth);
        }
    }

    fn add(&mut self, bytes: &[u8]) {
        let len = u32::try_from(bytes.len()).expect("a record is far smaller than 4 GiB");
        self.rest.drain(..std::mem::take(&mut self.taken));
        self.rest.extend_from_slice(&len.to_le_bytes());
        self.rest.extend_from_slice(bytes);
    }

    /// Returns the next full chunk, but only if more data follows it.
    pub(super) fn next(&mut self) -> Option<Bytes> {
        let piece_bytes = self.chunk_bytes - CHUNK_OVERHEAD_BYTES;
        let end = self.taken + piece_bytes;
        (end < self.rest.len()).then(|| self.cut(end, false))
    }

    /// Returns the last chunk. All full chunks must have been taken already.
    pub(super) fn end(&mut self) -> Bytes {
        self.cut(self.rest.len(), true)
    }

    /// Returns all that remains as the last chunk. The size limit matters only for a chunk that is sent to a peer.
    pub(super) fn end_unbounded(mut self) -> Bytes {
        self.chunk_bytes = usize::MAX;
        self.end()
    }

    fn cut(&mut self, end: usize, last: bool) -> Bytes {
        let piece = &self.rest[self.taken..end];
        let chunk = record::seal(&self.cut.to_le_bytes(), &Chunk { last, piece });
        assert!(
            chunk.len() <= self.chunk_bytes,
            "a chunk of {} bytes exceeds the limit",
            chunk.len()
        );
        self.cut += 1;
        self.taken = end;
        chunk.into()
    }
}
