//! Writes a snapshot into a fresh file, chunk by chunk as it comes.

use bytes::Bytes;
use serde::Deserialize;

use super::outlined::Outlined;
use super::{Chunk, Frame, SNAPSHOT_VERSION, Section, SnapshotHead};
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::mvcc::complete::Walk;
use crate::mvcc::file::{
    CLUSTER, HEAD, Head, IMPORTING, PROPOSALS, STATE, WITHOUT_DIGEST, seal_lease,
};
use crate::mvcc::memory::State;
use crate::mvcc::proposals::Proposals;
use crate::mvcc::storage::{Batch, Storage, guarded, open};
use crate::mvcc::{Cluster, Lease, Opened, Store, StoreError, record};
use crate::platform::StateFile;
use crate::{planted, probe};

/// The file is synced after so many bytes. A sync of gigabytes would hold up the log's.
const SYNC_BYTES: usize = 32 << 20;

/// A snapshot that is being written. Until it is finished the file says so, and no store opens it.
///
/// Whatever is wrong with a file that was made just now is the snapshot's fault, and no reason to stop.
pub struct Import {
    /// `None` only while the import is dropped.
    storage: Option<Box<dyn Storage>>,
    identity: Identity,
    limits: StoreLimits,
    sections: Sections,
    joiner: Joiner,
    walk: Walk,
    records: u64,
    /// None for a backend that is read back, since that checks the values.
    outlined: Option<Outlined>,
    /// Bytes of the chunks since the last sync.
    unsynced: usize,
}

impl Import {
    /// Begins to write into an empty file what will be `identity`'s store.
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
            let outlined = storage.parts().map(|_| Outlined::default());
            Ok(Import {
                storage: Some(storage),
                identity,
                limits,
                sections: Sections::default(),
                joiner: Joiner::default(),
                walk: Walk::default(),
                records: 0,
                outlined,
                unsynced: 0,
            })
        });
        begun.map_err(StoreError::into_snapshots)
    }

    /// Whether a record has come already, so that the sections before the records are over.
    pub fn has_records(&self) -> bool {
        self.records > 0
    }

    /// Writes the next chunk.
    pub fn take(&mut self, chunk: &[u8]) -> Result<(), StoreError> {
        self.unsynced += chunk.len();
        let is_durable = self.unsynced >= SYNC_BYTES;
        if is_durable {
            self.unsynced = 0;
        }
        let Import { storage, identity, sections, joiner, walk, records, outlined, .. } = self;
        let taken = guarded(|| {
            joiner.take(chunk)?;
            let mut taken = Vec::new();
            while let Some(frame) = joiner.next() {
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
            let storage = storage.as_ref().expect("it is being written");
            storage.write(&Batch { records: &taken, ..Batch::default() }, is_durable)
        });
        taken.map_err(StoreError::into_snapshots)
    }

    /// The store, durable, after the last chunk. The member's own state goes into a file without gaps
    /// (`is_tight`), which takes longer.
    pub fn finish(mut self, is_tight: bool) -> Result<Store, StoreError> {
        let finished = guarded(|| {
            self.joiner.end()?;
            let mut storage = self.storage.take().expect("it is being written");
            let (identity, sections) = (self.identity, std::mem::take(&mut self.sections));
            let (mut batch, state) = sections.batch(identity, is_tight)?;
            batch.meta.push((IMPORTING, None));
            storage.write(&batch, !planted!("C12"))?;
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
            let (read, taken) = (memory.index.added(), self.records);
            assert!(read == taken || planted!("R13"), "{read} records of {taken} are in the file");
            assert_eq!(memory.state, state, "the state of a snapshot as it is read back");
            drop(memory);
            Ok(store)
        });
        finished.map_err(StoreError::into_snapshots)
    }
}

impl Drop for Import {
    fn drop(&mut self) {
        let storage = self.storage.take();
        // The file is thrown away, in whatever state it is.
        let _ = guarded(|| {
            drop(storage);
            Ok(())
        });
    }
}

impl Store {
    /// Writes a whole snapshot into an empty file and opens it.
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

/// Reads the head: is the snapshot of this cluster, and can this program read it?
fn accept(frame: &[u8], identity: Identity) -> Result<(), StoreError> {
    // Of version 1, the head had more behind these two numbers.
    let (head, _) = postcard::take_from_bytes::<SnapshotHead>(frame)
        .map_err(|error| StoreError::Snapshot(error.to_string()))?;
    if head.format != SNAPSHOT_VERSION {
        return Err(StoreError::Format { expected: SNAPSHOT_VERSION, found: head.format });
    }
    if head.cluster_id != identity.cluster_id {
        return Err(StoreError::Cluster { expected: identity.cluster_id, found: head.cluster_id });
    }
    Ok(())
}

/// The sections read so far, but for the records.
#[derive(Default)]
struct Sections {
    /// The head was read.
    accepted: bool,
    state: Option<State>,
    cluster: Option<Cluster>,
    proposals: Option<Proposals>,
    leases: Vec<(i64, Lease)>,
}

impl Sections {
    /// Takes a frame; returns the record that the frame carries, if it carries one.
    fn take<'a>(&mut self, frame: &'a [u8]) -> Result<Option<Frame<'a>>, StoreError> {
        let (section, body) = Section::of(frame)?;
        match section {
            Section::State => self.state = Some(decode(body)?),
            Section::Cluster => self.cluster = Some(decode(body)?),
            Section::Proposals => self.proposals = Some(decode(body)?),
            Section::Lease => self.leases.push(decode(body)?),
            Section::Record => return decode(body).map(Some),
        }
        Ok(None)
    }

    /// All of them as a batch for `identity`, and the state that the snapshot leads to. The member's own state
    /// still stands where it was installed.
    fn batch(
        self,
        identity: Identity,
        is_own: bool,
    ) -> Result<(Batch<'static>, State), StoreError> {
        let state = Sections::need(self.state, "state")?;
        let installed = if is_own { state.installed } else { state.applied.index };
        let state = State { installed, ..state };
        let mut batch = Batch::default();
        // What the records add up to is known when the index is built.
        batch.put(HEAD, &Head { format: WITHOUT_DIGEST, identity });
        batch.put(STATE, &state);
        batch.put(CLUSTER, &Sections::need(self.cluster, "cluster")?);
        batch.put(PROPOSALS, &Sections::need(self.proposals, "proposals")?);
        let sealed = |(id, lease)| (id, Some(seal_lease(id, lease)));
        batch.leases = self.leases.into_iter().map(sealed).collect();
        Ok((batch, state))
    }

    fn need<T>(section: Option<T>, name: &str) -> Result<T, StoreError> {
        section.ok_or_else(|| StoreError::Snapshot(format!("it has no section of the {name}")))
    }
}

fn decode<'a, T: Deserialize<'a>>(frame: &'a [u8]) -> Result<T, StoreError> {
    postcard::from_bytes(frame).map_err(|error| StoreError::Snapshot(error.to_string()))
}

/// Joins chunks to frames.
#[derive(Default)]
struct Joiner {
    taken: u64,
    ended: bool,
    joined: Vec<u8>,
    /// Bytes of `joined` handed out already.
    read: usize,
}

impl Joiner {
    fn take(&mut self, sealed: &[u8]) -> Result<(), StoreError> {
        if self.ended {
            return Err(StoreError::Snapshot("a chunk follows the last one".to_owned()));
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
            return Err(StoreError::Snapshot("it ends too early".to_owned()));
        }
        Ok(())
    }
}
