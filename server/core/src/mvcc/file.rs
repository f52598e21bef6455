//! The metadata in the state file, and how it is loaded at startup.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::digest_history::Checkpoints;
use super::index::Index;
use super::index_loader::{LoadedRecords, Reader};
use super::leases::{Lease, Leases};
use super::memory::{Memory, State};
use super::proposals::Proposals;
use super::record::{self, Revision};
use super::record_cache::RecordCache;
use super::records::Records;
use super::storage::{Batch, ReadView, Storage};
use super::write_back::DirtyMetadata;
use super::{Cluster, StoreError};
use crate::auth::AuthState;
use crate::identity::Identity;
use crate::{planted, probe};

/// The state file's format version. Increase it whenever the meaning of the stored bytes changes.
///
/// 1: as written by commit 057aa02. 2: adds applied proposals and member incarnations. 3: adds the index digest after
/// the state; a version 2 file is upgraded when it is opened.
pub(crate) const FORMAT_VERSION: u32 = 3;
/// The last format version without an index digest.
pub(crate) const WITHOUT_DIGEST: u32 = 2;
/// The format version of a file that has an [`AuthState`]. Releases that would ignore the users reject it.
pub(crate) const WITH_AUTH: u32 = 4;
/// The format version of an arbiter's file. It has no keys, so a release without arbiters must reject it.
pub(crate) const KEYLESS: u32 = 5;
/// The format versions of a data member's file that this binary reads.
pub(crate) const READABLE: [u32; 3] = [WITHOUT_DIGEST, FORMAT_VERSION, WITH_AUTH];

/// Metadata key of the [`FileHeader`].
pub(crate) const HEAD: &str = "head";
/// Metadata key of the [`State`] and the index digest.
pub(crate) const STATE: &str = "state";
/// Metadata key of the compact revision that the stored digest reflects. Present only while pruning is unfinished.
pub(crate) const DIGESTED: &str = "digested";
/// Metadata key of the [`Cluster`].
pub(crate) const CLUSTER: &str = "cluster";
/// Metadata key of the [`AuthState`]. Absent until the first user or role is added.
pub(crate) const AUTH: &str = "auth";
/// Metadata key of the [`Proposals`].
pub(crate) const PROPOSALS: &str = "proposals";
/// Metadata key that is present only during a snapshot import.
pub(crate) const IMPORTING: &str = "importing";

/// The file's format version and owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileHeader {
    pub(crate) format: u32,
    pub(crate) identity: Identity,
}

/// Writes the header and an empty state to a new file.
pub(crate) fn begin(
    storage: &dyn Storage,
    identity: Identity,
    is_keyless: bool,
) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    let format = if is_keyless { KEYLESS } else { FORMAT_VERSION };
    batch.put(HEAD, &FileHeader { format, identity });
    batch.put(STATE, &(State::fresh(), Index::default().digest()));
    batch.put(CLUSTER, &Cluster::default());
    batch.put(PROPOSALS, &Proposals::default());
    storage.write(&batch, true)
}

fn get_meta<T: DeserializeOwned>(view: &dyn ReadView, name: &str) -> Result<Option<T>, StoreError> {
    let Some(sealed) = view.meta(name)? else { return Ok(None) };
    record::open(name.as_bytes(), &sealed)
        .map(Some)
        .map_err(|reason| StoreError::Corrupt(format!("metadata `{name}`: {reason}")))
}

fn need_meta<T: DeserializeOwned>(view: &dyn ReadView, name: &str) -> Result<T, StoreError> {
    get_meta(view, name)?
        .ok_or_else(|| StoreError::Corrupt(format!("metadata `{name}` is missing")))
}

/// Validates the file's header and loads its state and leases. The returned reader then yields the records.
pub(crate) fn begin_reading(
    storage: &dyn Storage,
    identity: Identity,
    is_keyless: bool,
) -> Result<(Reader, LoadedRecords), StoreError> {
    let view = storage.view()?;
    let meta = &*view;
    if get_meta::<()>(meta, IMPORTING)?.is_some() {
        return Err(StoreError::UnfinishedImport);
    }
    let head: FileHeader = need_meta(meta, HEAD)?;
    if !READABLE.contains(&head.format) && head.format != KEYLESS {
        return Err(StoreError::Format { expected: FORMAT_VERSION, found: head.format });
    }
    if head.identity != identity {
        return Err(StoreError::Identity { expected: identity, found: head.identity });
    }
    match (head.format == KEYLESS, is_keyless) {
        (true, false) => return Err(StoreError::OfArbiter),
        (false, true) => return Err(StoreError::OfDataMember),
        _ => {}
    }
    let (state, _) = read_state(meta)?;
    let mut leases = Leases::default();
    for (id, sealed) in view.leases()? {
        if planted!("negative_lease_ids_lost") && id < 0 {
            continue;
        }
        leases.put(id, open_lease(id, &sealed)?);
    }
    Ok((Reader::new(view, state), LoadedRecords::new(leases)))
}

/// Builds the in-memory state from the loaded records, and verifies it against the stored digest.
pub(crate) fn load(
    storage: &dyn Storage,
    identity: Identity,
    values: RecordCache,
    contents: LoadedRecords,
) -> Result<Memory, StoreError> {
    let view = storage.view()?;
    let meta = &*view;
    let (mut state, written) = read_state(meta)?;
    let (cluster, auth) = (read_cluster(meta)?, read_auth(meta)?);
    let proposals: Proposals = need_meta(meta, PROPOSALS)?;
    proposals.check_invariants();
    let (mut index, leases) = contents.build();
    if planted!("restart_revision_from_keys") && state.applied.index > state.installed {
        state.revision = index.newest_alive().max(state.compact_revision);
    }
    if planted!("restart_skips_revision") && state.applied.index > state.installed {
        state.revision += 1;
    }
    let digested = get_meta(meta, DIGESTED)?;
    let mut gone = index.compact(digested.unwrap_or(state.compact_revision));
    let read = index.digest();
    if digested.is_some() {
        gone.extend(index.compact(state.compact_revision));
    }
    let awaiting_removal: BTreeSet<Revision> = gone.into_iter().collect();
    // Planted bug: the digest check is skipped, so that it does not reveal the dropped tombstones.
    let written =
        if planted!("restart_skips_tombstone_key") { written.map(|_| read) } else { written };
    match written {
        None => {
            let format = if auth.is_used() { WITH_AUTH } else { FORMAT_VERSION };
            add_digest(storage, FileHeader { format, identity }, &state, read)?;
        }
        Some(written) if written != read => {
            return Err(StoreError::Corrupt(format!(
                "digest of the records is {read:016x}, but the stored digest is {written:016x}"
            )));
        }
        Some(_) => {}
    }
    if !awaiting_removal.is_empty() {
        probe!("compaction resumed at boot");
    }
    let durable = state.applied;
    Ok(Memory {
        index,
        state,
        cluster: Arc::new(cluster),
        auth: Arc::new(auth),
        proposals: Arc::new(proposals),
        leases,
        pruning: None,
        forgotten: None,
        awaiting_removal,
        values,
        records: Records::stored(view),
        unwritten: DirtyMetadata::default(),
        durable,
        checkpoints: Checkpoints::default(),
    })
}

/// Reads the state and the record digest stored with it. A version 2 file has no digest.
fn read_state(meta: &dyn ReadView) -> Result<(State, Option<u64>), StoreError> {
    let head: FileHeader = need_meta(meta, HEAD)?;
    let (state, digest) = if head.format == WITHOUT_DIGEST {
        (need_meta(meta, STATE)?, None)
    } else {
        let (state, digest): (State, u64) = need_meta(meta, STATE)?;
        (state, Some(digest))
    };
    state.check();
    Ok((state, digest))
}

/// Reads the cluster metadata. Older files lack up to three trailing fields.
fn read_cluster(meta: &dyn ReadView) -> Result<Cluster, StoreError> {
    need_meta(meta, CLUSTER)
        .or_else(|_| {
            let (membership, published, alarms, members) = need_meta(meta, CLUSTER)?;
            Ok(Cluster { membership, published, alarms, members, corrupt: BTreeSet::new() })
        })
        .or_else(|_: StoreError| {
            let (membership, published, alarms) = need_meta(meta, CLUSTER)?;
            Ok(Cluster { membership, published, alarms, ..Cluster::default() })
        })
        .or_else(|_: StoreError| {
            let (membership, published) = need_meta(meta, CLUSTER)?;
            Ok(Cluster { membership, published, ..Cluster::default() })
        })
}

/// Reads the users, roles and tokens. Fails if they were lost, since authentication would otherwise be off.
fn read_auth(meta: &dyn ReadView) -> Result<AuthState, StoreError> {
    if planted!("auth_lost_at_restart") {
        return Ok(AuthState::default());
    }
    match need_meta::<FileHeader>(meta, HEAD)?.format {
        WITH_AUTH => need_meta(meta, AUTH),
        _ => Ok(get_meta(meta, AUTH)?.unwrap_or_default()),
    }
}

/// Encodes a lease with a checksum, for storage.
pub(crate) fn seal_lease(id: i64, lease: Lease) -> Vec<u8> {
    record::seal(&id.to_le_bytes(), &lease)
}

/// Verifies and decodes the output of [`seal_lease`].
fn open_lease(id: i64, sealed: &[u8]) -> Result<Lease, StoreError> {
    record::open(&id.to_le_bytes(), sealed)
        .map_err(|reason| StoreError::Corrupt(format!("lease {id:x}: {reason}")))
}

/// Upgrades a version 2 file to the current format by storing its digest.
fn add_digest(
    storage: &dyn Storage,
    head: FileHeader,
    state: &State,
    digest: u64,
) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    batch.put(HEAD, &head);
    batch.put(STATE, &(state, digest));
    write_durably(storage, &batch)
}

/// Writes a batch and fsyncs it. An imported snapshot must be durable before the log is truncated.
pub(crate) fn write_durably(storage: &dyn Storage, batch: &Batch<'_>) -> Result<(), StoreError> {
    if planted!("truncate_before_snapshot_durable") {
        return storage.write(batch, false);
    }
    storage.write(batch, true)
}
