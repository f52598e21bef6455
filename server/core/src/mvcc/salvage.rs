//! Opens a state file that may be damaged, without writing to it.
//!
//! An intact file is used through an [`Overlay`]. A damaged one is copied into memory, with an empty *placeholder* for
//! each damaged record whose outline is intact. Placeholders keep versions and revisions right while the log is
//! applied, and the caller leaves them out of its output.

mod overlay;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::file::{FileHeader, HEAD, READABLE, WITHOUT_DIGEST};
use super::record::{self, Outline, Record, Revision, crc_of};
use super::storage::{self, Batch, DamagedFile, Found, Storage, guarded};
use super::{Opened, ScanCursor, Store, StoreError};
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::platform::StateFile;
use overlay::Overlay;

/// Bytes of records read or copied per step.
const STEP_BYTES: usize = 1 << 20;

/// The data that could not be salvaged.
#[derive(Debug, Default)]
pub struct Losses {
    /// The newest placeholder of each key that has one.
    pub placeholders: BTreeMap<Bytes, Revision>,
    /// Whether leases or changes of unknown keys are missing. Applying the log could then give wrong results.
    pub has_gaps: bool,
    /// Descriptions of the damage, for the operator; empty if the file is intact.
    pub warnings: Vec<String>,
}

/// Returns the identity in the file's header, if it is readable.
pub fn owner(file: &Arc<dyn StateFile>, limits: StoreLimits) -> Option<Identity> {
    let sealed = guarded(|| {
        if let Ok(remains) = DamagedFile::open(overlay(file)?) {
            return Ok(remains.meta().get(HEAD).map(|sealed| sealed.to_vec()));
        }
        let (storage, _) = storage::open(overlay(file)?, limits)?;
        let view = storage.view()?;
        view.meta(HEAD)
    });
    let head: FileHeader = record::open(HEAD.as_bytes(), &sealed.ok()??).ok()?;
    Some(head.identity)
}

/// Opens an intact state file so that all changes to the store stay in memory.
pub fn open_detached(
    file: &Arc<dyn StateFile>,
    identity: Identity,
    limits: StoreLimits,
) -> Result<Store, StoreError> {
    Store::open(overlay(file)?, identity, limits)
}

/// Returns an empty in-memory store.
pub fn empty(identity: Identity, limits: StoreLimits) -> Result<Store, StoreError> {
    Store::open(Box::new(Overlay::default()), identity, in_segments(limits))
}

/// Returns a store with the intact contents of `file`, and a report of what was lost.
pub fn open(
    file: &Arc<dyn StateFile>,
    identity: Identity,
    limits: StoreLimits,
) -> Result<(Store, Losses), StoreError> {
    if file.size().map_err(StoreError::Storage)? == 0 {
        return Err(StoreError::Corrupt("the file is empty".to_owned()));
    }
    let limits = in_segments(limits);
    let error = match open_intact(file, identity, limits) {
        Ok(store) => return Ok((store, Losses::default())),
        Err(error) => error,
    };
    // Only the segment backend supports reading a damaged file.
    let Ok(remains) = DamagedFile::open(overlay(file)?) else { return Err(error) };
    let sealed = remains.meta().get(HEAD);
    let head = sealed.and_then(|sealed| record::open::<FileHeader>(HEAD.as_bytes(), sealed).ok());
    if !head.is_some_and(|head| READABLE.contains(&head.format)) {
        return Err(error);
    }
    let mut losses = Losses { warnings: vec![error.to_string()], ..Losses::default() };
    let store = guarded(|| copy(&remains, identity, limits, &mut losses))?;
    Ok((store, losses))
}

/// Returns whether `revision` holds the current value of `key`.
pub fn is_current(store: &Store, key: &[u8], revision: Revision) -> Result<bool, StoreError> {
    let memory = store.memory()?;
    let current = memory.index.get(key, memory.state.revision);
    Ok(current.is_some_and(|entry| entry.revision == revision))
}

/// Forces the segment backend, because redb would open a zeroed file as a new store.
fn in_segments(limits: StoreLimits) -> StoreLimits {
    StoreLimits { is_redb: false, ..limits }
}

fn overlay(file: &Arc<dyn StateFile>) -> Result<Box<dyn StateFile>, StoreError> {
    Ok(Box::new(Overlay::over(file).map_err(StoreError::Storage)?))
}

/// Opens the file and verifies every record.
fn open_intact(
    file: &Arc<dyn StateFile>,
    identity: Identity,
    limits: StoreLimits,
) -> Result<Store, StoreError> {
    let store = open_detached(file, identity, limits)?;
    let (whole, mut walk) = (store.whole()?, ScanCursor::default());
    while !whole.changes(&mut walk, crate::threshold!(STEP_BYTES, 512))?.is_empty() {}
    drop(whole);
    Ok(store)
}

/// Copies the salvageable contents into a new in-memory store.
fn copy(
    remains: &DamagedFile,
    identity: Identity,
    limits: StoreLimits,
    losses: &mut Losses,
) -> Result<Store, StoreError> {
    let (storage, _) = storage::open(Box::new(Overlay::default()), limits)?;
    let starts = survey(remains, losses)?;
    copy_records(remains, &starts, &*storage)?;
    let mut batch = Batch::default();
    let meta = remains.meta().iter();
    batch.meta.extend(meta.map(|(name, sealed)| (name.as_str(), Some(sealed.to_vec()))));
    // The stored digest includes the damaged records. Claim format 2, which has none, so it is recomputed.
    batch.put(HEAD, &FileHeader { format: WITHOUT_DIGEST, identity });
    if let Ok(leases) = remains.leases() {
        batch.leases.extend(leases.into_iter().map(|(id, sealed)| (id, Some(sealed.to_vec()))));
    } else {
        losses.has_gaps = true;
        let warning =
            "the lease table is damaged and was skipped: keys that had a lease will not expire";
        losses.warnings.push(warning.to_owned());
    }
    storage.write(&batch, true)?;
    let (opened, reader, contents) = Opened::of(storage, identity, limits)?;
    opened.read(reader, contents)
}

/// Records the losses. For each key with a gap in its history, returns the first revision after the last gap, because
/// the index requires consecutive versions.
fn survey(
    remains: &DamagedFile,
    losses: &mut Losses,
) -> Result<BTreeMap<Vec<u8>, Revision>, StoreError> {
    let mut versions: BTreeMap<Vec<u8>, (i64, i64)> = BTreeMap::new();
    let mut starts = BTreeMap::new();
    remains.records(&mut |found| {
        let outline = match found {
            Found::Intact(revision, sealed) => Outline::of_new(revision, sealed)?,
            Found::Damaged(outline) => {
                // A tombstone or an empty value can be reconstructed exactly from its outline.
                if crc_of(&placeholder(&outline)) != outline.crc {
                    losses.placeholders.insert(Bytes::copy_from_slice(outline.key), outline.revision);
                }
                outline
            }
            Found::Lost { first, last } => {
                losses.has_gaps = true;
                losses.warnings.push(format!(
                    "skipped unreadable changes to unknown keys in revisions {} to {}, and the earlier history of \
                     those keys that changed again: any key may be missing, stale, or back after its deletion",
                    first.main, last.main
                ));
                return Ok(());
            }
        };
        let Outline { revision, key, create_revision, version, .. } = outline;
        let follows = match versions.insert(key.to_vec(), (version, create_revision)) {
            None => true,
            Some((0, _)) => version == 1,
            Some((before, created)) => {
                version == 0 || (version, create_revision) == (before + 1, created)
            }
        };
        if !follows {
            starts.insert(key.to_vec(), revision);
        }
        Ok(())
    })?;
    Ok(starts)
}

fn copy_records(
    remains: &DamagedFile,
    starts: &BTreeMap<Vec<u8>, Revision>,
    storage: &dyn Storage,
) -> Result<(), StoreError> {
    let (mut records, mut bytes) = (Vec::<(Revision, Bytes)>::new(), 0);
    remains.records(&mut |found| {
        let (revision, sealed) = match found {
            Found::Intact(revision, sealed) => (revision, Bytes::copy_from_slice(sealed)),
            Found::Damaged(outline) => (outline.revision, Bytes::from(placeholder(&outline))),
            Found::Lost { .. } => return Ok(()),
        };
        let start = starts.get(Outline::of_new(revision, &sealed)?.key);
        if start.is_none_or(|start| *start <= revision) {
            bytes += sealed.len();
            records.push((revision, sealed));
        }
        if bytes >= crate::threshold!(STEP_BYTES, 512) {
            storage.write(&Batch { records: &records, ..Batch::default() }, false)?;
            records.clear();
            bytes = 0;
        }
        Ok(())
    })?;
    storage.write(&Batch { records: &records, ..Batch::default() }, false)
}

/// Builds a sealed record with an empty value from an outline.
fn placeholder(outline: &Outline<'_>) -> Vec<u8> {
    let Outline { revision, key, create_revision, version, lease, .. } = *outline;
    let key = Bytes::copy_from_slice(key);
    Record { key, value: Bytes::new(), create_revision, version, lease }.seal(revision)
}
