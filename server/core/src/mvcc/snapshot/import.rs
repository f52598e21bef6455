//! Writes a received snapshot into a new state file, chunk by chunk.

use bytes::Bytes;
use serde::Deserialize;

use super::imported_outlines::ImportedOutlines;
use super::{Chunk, Frame, SNAPSHOT_VERSION, Section, SnapshotHeader};
use crate::auth::AuthState;
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::mvcc::file::{
    AUTH, CLUSTER, FileHeader, HEAD, IMPORTING, KEYLESS, PROPOSALS, STATE, WITHOUT_DIGEST,
    seal_lease, write_durably,
};
use crate::mvcc::index::Index;
use crate::mvcc::memory::State;
use crate::mvcc::proposals::Proposals;
use crate::mvcc::scan_check::ScanCursor;
use crate::mvcc::storage::{Batch, Storage, guarded, open};
use crate::mvcc::{Cluster, Lease, Opened, Store, StoreError, record};
use crate::platform::StateFile;
use crate::{planted, probe};

/// Bytes written between fsyncs. A single fsync of gigabytes would stall the WAL's fsyncs.
const SYNC_BYTES: usize = 32 << 20;

/// A snapshot import in progress. The file is marked as incomplete, and cannot be opened, until the import finishes.
///
/// Corruption in the new file is reported as a snapshot error, which does not stop the member.
pub struct Import {
    /// `None` only while the import is being finished or dropped.
    storage: Option<Box<dyn Storage>>,
    identity: Identity,
    limits: StoreLimits,
    sections: Sections,
    frames: FrameReader,
    walk: ScanCursor,
    records: u64,
    /// Outlines collected for building the index. `None` for redb, whose records are verified by reading them back.
    outlined: Option<ImportedOutlines>,
    /// Bytes received before and since the last fsync.
    synced: usize,
    unsynced: usize,
}

impl Import {
    /// Starts an import into an empty file, which becomes the store of `identity`.
    pub fn begin(
        file: Box<dyn StateFile>,
        identity: Identity,
        limits: StoreLimits,
    ) -> Result<Import, StoreError> {
        let begun = guarded(|| {
            let (storage, is_new) = open(file, limits)?;
            if !is_new {
                return Err(StoreError::Snapshot(
                    "the file to import into is not empty".to_owned(),
                ));
            }
            let mut batch = Batch::default();
            batch.put(IMPORTING, &());
            storage.write(&batch, true)?;
            let outlined = storage.parts().map(|_| ImportedOutlines::default());
            Ok(Import {
                storage: Some(storage),
                identity,
                limits,
                sections: Sections { is_keyless: limits.is_keyless, ..Sections::default() },
                frames: FrameReader::default(),
                walk: ScanCursor::default(),
                records: 0,
                outlined,
                synced: 0,
                unsynced: 0,
            })
        });
        begun.map_err(StoreError::into_snapshots)
    }

    /// Returns whether a record has arrived, which means that all metadata sections are complete.
    pub(crate) fn has_records(&self) -> bool {
        self.records > 0
    }

    /// Writes the next chunk.
    pub fn take(&mut self, chunk: &[u8]) -> Result<(), StoreError> {
        self.unsynced += chunk.len();
        let is_durable = self.unsynced >= crate::threshold!(SYNC_BYTES, 512, after self.synced);
        if is_durable {
            self.synced += std::mem::take(&mut self.unsynced);
        }
        let Import { storage, identity, sections, frames, walk, records, outlined, .. } = self;
        let taken = guarded(|| {
            frames.take(chunk)?;
            let mut taken = Vec::new();
            while let Some(frame) = frames.next() {
                if !sections.accepted {
                    accept(frame, *identity)?;
                    sections.accepted = true;
                } else if let Some(Frame { revision, sealed }) = sections.take(frame)? {
                    walk.meet(revision)?;
                    if let Some(outlined) = outlined.as_mut() {
                        outlined.add(revision, sealed)?;
                    }
                    taken.push((revision, Bytes::copy_from_slice(sealed)));
                }
            }
            *records += taken.len() as u64;
            let storage = storage.as_ref().expect("the import is in progress");
            storage.write(&Batch { records: &taken, ..Batch::default() }, is_durable)
        });
        taken.map_err(StoreError::into_snapshots)
    }

    /// Completes the import after the last chunk, and returns the durable store. Set `is_tight` when defragmenting the
    /// member's own state: it also compacts the file, which takes longer.
    pub fn finish(mut self, is_tight: bool) -> Result<Store, StoreError> {
        let finished = guarded(|| {
            self.frames.end()?;
            let mut storage = self.storage.take().expect("the import is in progress");
            let (identity, sections) = (self.identity, std::mem::take(&mut self.sections));
            let (mut batch, state) = sections.batch(identity, is_tight)?;
            batch.meta.push((IMPORTING, None));
            write_durably(&*storage, &batch)?;
            if is_tight {
                storage.tighten()?;
            }
            let (opened, reader, mut contents) = Opened::of(storage, identity, self.limits)?;
            let store = if let Some(outlined) = self.outlined.take() {
                drop(reader);
                outlined.add_to(&mut contents, state.revision)?;
                opened.finish(contents)?
            } else {
                opened.read(reader, contents)?
            };
            let memory = store.memory()?;
            assert_all_indexed(memory.index.added(), self.records);
            assert_eq!(memory.state, state, "the loaded state differs from the imported one");
            drop(memory);
            Ok(store)
        });
        finished.map_err(StoreError::into_snapshots)
    }
}

impl Drop for Import {
    fn drop(&mut self) {
        let storage = self.storage.take();
        // The file is being discarded, so errors from closing it do not matter.
        let _ = guarded(|| {
            drop(storage);
            Ok(())
        });
    }
}

impl Store {
    /// Imports a complete snapshot into an empty file and opens it.
    #[cfg(test)]
    pub(crate) fn import(
        file: Box<dyn StateFile>,
        identity: Identity,
        limits: StoreLimits,
        chunks: impl IntoIterator<Item = bytes::Bytes>,
    ) -> Result<Store, StoreError> {
        let mut import = Import::begin(file, identity, limits)?;
        for chunk in chunks {
            import.take(&chunk)?;
        }
        import.finish(false)
    }
}

fn assert_all_indexed(indexed: u64, imported: u64) {
    // Planted bug: the check is skipped, so that it does not reveal the dropped tombstones.
    if planted!("restart_skips_tombstone_key") {
        return;
    }
    assert_eq!(indexed, imported, "the index must contain every imported record");
}

/// Checks that the snapshot header has a supported version and this cluster's id.
fn accept(frame: &[u8], identity: Identity) -> Result<(), StoreError> {
    // Ignore trailing bytes: a version 1 header has more fields after these two.
    let (head, _) = postcard::take_from_bytes::<SnapshotHeader>(frame)
        .map_err(|error| StoreError::Snapshot(error.to_string()))?;
    if head.format != SNAPSHOT_VERSION {
        return Err(StoreError::Format { expected: SNAPSHOT_VERSION, found: head.format });
    }
    if head.cluster_id != identity.cluster_id {
        return Err(StoreError::Cluster { expected: identity.cluster_id, found: head.cluster_id });
    }
    Ok(())
}

/// The metadata sections received so far.
#[derive(Default)]
struct Sections {
    /// Whether the snapshot header has been validated.
    accepted: bool,
    /// Whether keys and leases are discarded, because the store is an arbiter's.
    is_keyless: bool,
    state: Option<State>,
    cluster: Option<Cluster>,
    proposals: Option<Proposals>,
    leases: Vec<(i64, Lease)>,
    auth: Option<AuthState>,
}

impl Sections {
    /// Stores a metadata frame, or returns the record if the frame contains one.
    fn take<'a>(&mut self, frame: &'a [u8]) -> Result<Option<Frame<'a>>, StoreError> {
        let (section, body) = Section::of(frame)?;
        match section {
            Section::Lease | Section::Record | Section::Keyless if self.is_keyless => {}
            Section::Keyless => {
                return Err(StoreError::Snapshot(
                    "it is for an arbiter, and has no keys".to_owned(),
                ));
            }
            Section::State => self.state = Some(decode(body)?),
            Section::Cluster => self.cluster = Some(decode(body)?),
            Section::Proposals => self.proposals = Some(decode(body)?),
            Section::Lease => self.leases.push(decode(body)?),
            Section::Auth => self.auth = Some(decode(body)?),
            Section::Record => return decode(body).map(Some),
        }
        Ok(None)
    }

    /// Returns the metadata as a write batch for `identity`, and the resulting state. With `is_own` (defragmentation),
    /// the state keeps its `installed` index.
    fn batch(
        self,
        identity: Identity,
        is_own: bool,
    ) -> Result<(Batch<'static>, State), StoreError> {
        let state = Sections::need(self.state, "state")?;
        let installed = if is_own { state.installed } else { state.applied.index };
        let revisions = if self.is_keyless { State::fresh() } else { state };
        let state = State { installed, applied: state.applied, ..revisions };
        let mut batch = Batch::default();
        if self.is_keyless {
            batch.put(HEAD, &FileHeader { format: KEYLESS, identity });
            batch.put(STATE, &(state, Index::default().digest()));
        } else {
            // The digest is known only after the index is built. Claim format 2, which has none, so loading adds it.
            batch.put(HEAD, &FileHeader { format: WITHOUT_DIGEST, identity });
            batch.put(STATE, &state);
        }
        batch.put(CLUSTER, &Sections::need(self.cluster, "cluster")?);
        batch.put(PROPOSALS, &Sections::need(self.proposals, "proposals")?);
        if let Some(auth) = &self.auth {
            batch.put(AUTH, auth);
        }
        let sealed = |(id, lease)| (id, Some(seal_lease(id, lease)));
        batch.leases = self.leases.into_iter().map(sealed).collect();
        Ok((batch, state))
    }

    fn need<T>(section: Option<T>, name: &str) -> Result<T, StoreError> {
        section.ok_or_else(|| StoreError::Snapshot(format!("the {name} section is missing")))
    }
}

fn decode<'a, T: Deserialize<'a>>(frame: &'a [u8]) -> Result<T, StoreError> {
    postcard::from_bytes(frame).map_err(|error| StoreError::Snapshot(error.to_string()))
}

/// Verifies chunks and reassembles frames from them.
#[derive(Default)]
struct FrameReader {
    taken: u64,
    ended: bool,
    joined: Vec<u8>,
    /// The number of bytes of `joined` already returned as frames.
    read: usize,
}

impl FrameReader {
    fn take(&mut self, sealed: &[u8]) -> Result<(), StoreError> {
        if self.ended {
            return Err(StoreError::Snapshot("received a chunk after the last one".to_owned()));
        }
        let number = self.taken;
        let broken = |reason: String| StoreError::Snapshot(format!("chunk {number}: {reason}"));
        let chunk: Chunk<'_> = record::open(&number.to_le_bytes(), sealed).map_err(broken)?;
        self.taken += 1;
        self.ended = chunk.last;
        self.joined.drain(..std::mem::take(&mut self.read));
        self.joined.extend_from_slice(chunk.piece);
        Ok(())
    }

    fn next(&mut self) -> Option<&[u8]> {
        let (len, rest) = self.joined[self.read..].split_first_chunk::<4>()?;
        let len = u32::from_le_bytes(*len) as usize;
        let frame = rest.get(..len)?;
        self.read += 4 + len;
        Some(frame)
    }

    fn end(&self) -> Result<(), StoreError> {
        if !self.ended || self.read != self.joined.len() {
            probe!("snapshot ends too early");
            return Err(StoreError::Snapshot("the stream is truncated".to_owned()));
        }
        Ok(())
    }
}
