//! What lies in the state file, and how it is read at boot.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::checkpoints::Checkpoints;
use super::contents::{Contents, Reader};
use super::index::Index;
use super::leases::{Lease, Leases};
use super::memory::{Memory, State};
use super::proposals::Proposals;
use super::record::{self, Revision};
use super::records::Records;
use super::storage::{Batch, ReadView, Storage};
use super::unstored::Unwritten;
use super::values::Values;
use super::{Cluster, StoreError};
use crate::identity::Identity;
use crate::{planted, probe};

/// Changes with every change of what the bytes mean.
///
/// 1: as commit 057aa02 wrote it. 2: proposals that were applied, and the lives of members. 3: a digest stands
/// behind the state; a file of version 2 is read, and gets one.
pub(crate) const FORMAT_VERSION: u32 = 3;
/// The last version without a digest.
pub(crate) const WITHOUT_DIGEST: u32 = 2;

/// [`Head`], under this name.
pub(crate) const HEAD: &str = "head";
/// [`State`], and the digest of the index.
pub(crate) const STATE: &str = "state";
/// There while the digest is of an earlier compaction than the state's: the revision of that one.
pub(crate) const DIGESTED: &str = "digested";
/// [`Cluster`].
pub(crate) const CLUSTER: &str = "cluster";
/// [`Proposals`].
pub(crate) const PROPOSALS: &str = "proposals";
/// There while an import runs.
pub(crate) const IMPORTING: &str = "importing";

/// Whose file it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) format: u32,
    pub(crate) identity: Identity,
}

/// Puts into a fresh file what every file has: the head and a fresh state.
pub(crate) fn begin(storage: &dyn Storage, identity: Identity) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    batch.put(HEAD, &Head { format: FORMAT_VERSION, identity });
    batch.put(STATE, &(State::fresh(), Index::default().digest()));
    batch.put(CLUSTER, &Cluster::default());
    batch.put(PROPOSALS, &Proposals::default());
    storage.write(&batch, true)
}

fn get_meta<T: DeserializeOwned>(view: &dyn ReadView, name: &str) -> Result<Option<T>, StoreError> {
    let Some(sealed) = view.meta(name)? else { return Ok(None) };
    record::open(name.as_bytes(), &sealed)
        .map(Some)
        .map_err(|reason| StoreError::Corrupt(format!("{name}: {reason}")))
}

fn need_meta<T: DeserializeOwned>(view: &dyn ReadView, name: &str) -> Result<T, StoreError> {
    get_meta(view, name)?.ok_or_else(|| StoreError::Corrupt(format!("{name} is missing")))
}

/// Checks whose file it is, and where its state stands. The records are yet to be read.
pub(crate) fn begin_reading(
    storage: &dyn Storage,
    identity: Identity,
) -> Result<(Reader, Contents), StoreError> {
    let view = storage.view()?;
    let meta = &*view;
    if get_meta::<()>(meta, IMPORTING)?.is_some() {
        return Err(StoreError::UnfinishedImport);
    }
    let head: Head = need_meta(meta, HEAD)?;
    if ![FORMAT_VERSION, WITHOUT_DIGEST].contains(&head.format) {
        return Err(StoreError::Format { expected: FORMAT_VERSION, found: head.format });
    }
    if head.identity != identity {
        return Err(StoreError::Identity { expected: identity, found: head.identity });
    }
    let (state, _) = read_state(meta)?;
    let mut leases = Leases::default();
    for (id, sealed) in view.leases()? {
        if planted!("X8") && id < 0 {
            continue;
        }
        leases.put(id, open_lease(id, &sealed)?);
    }
    Ok((Reader::new(view, state), Contents::new(leases)))
}

/// Checks the rest of the file against all its contents, and makes what is kept in memory.
pub(crate) fn load(
    storage: &dyn Storage,
    identity: Identity,
    values: Values,
    contents: Contents,
) -> Result<Memory, StoreError> {
    let view = storage.view()?;
    let meta = &*view;
    let (mut state, written) = read_state(meta)?;
    let cluster = read_cluster(meta)?;
    let proposals: Proposals = need_meta(meta, PROPOSALS)?;
    proposals.check_invariants();
    let (mut index, leases) = contents.build();
    let is_used = state.applied.index > state.installed;
    if planted!("R9") && is_used {
        state.revision = index.newest_alive().max(state.compact_revision);
    }
    state.revision += i64::from(planted!("C18") && is_used);
    let digested = get_meta(meta, DIGESTED)?;
    let mut gone = index.compact(digested.unwrap_or(state.compact_revision));
    let read = index.digest();
    if digested.is_some() {
        gone.extend(index.compact(state.compact_revision));
    }
    let awaiting_removal: BTreeSet<Revision> = gone.into_iter().collect();
    match written {
        None => add_digest(storage, identity, &state, read)?,
        Some(written) if written != read && !planted!("R13") => {
            return Err(StoreError::Corrupt(format!(
                "its records add up to {read:016x}, and {written:016x} was written"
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
        proposals: Arc::new(proposals),
        leases,
        forgetting: None,
        forgotten: None,
        awaiting_removal,
        values,
        records: Records::stored(view),
        unwritten: Unwritten::default(),
        durable,
        checkpoints: Checkpoints::default(),
    })
}

/// Reads the state, and the digest of the records that was written with it; a file of the version before has none.
fn read_state(meta: &dyn ReadView) -> Result<(State, Option<u64>), StoreError> {
    let head: Head = need_meta(meta, HEAD)?;
    let (state, digest) = if head.format == WITHOUT_DIGEST {
        (need_meta(meta, STATE)?, None)
    } else {
        let (state, digest): (State, u64) = need_meta(meta, STATE)?;
        (state, Some(digest))
    };
    state.check();
    Ok((state, digest))
}

/// Reads what is known of the cluster; files of versions before lack the last fields, one more each.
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

/// A lease as it lies in the file.
pub(crate) fn seal_lease(id: i64, lease: Lease) -> Vec<u8> {
    record::seal(&id.to_le_bytes(), &lease)
}

/// Reads what [`seal_lease`] wrote.
fn open_lease(id: i64, sealed: &[u8]) -> Result<Lease, StoreError> {
    record::open(&id.to_le_bytes(), sealed)
        .map_err(|reason| StoreError::Corrupt(format!("lease {id:x}: {reason}")))
}

/// Writes a file of the version before as one of this version.
fn add_digest(
    storage: &dyn Storage,
    identity: Identity,
    state: &State,
    digest: u64,
) -> Result<(), StoreError> {
    let mut batch = Batch::default();
    batch.put(HEAD, &Head { format: FORMAT_VERSION, identity });
    batch.put(STATE, &(state, digest));
    storage.write(&batch, !planted!("C12"))
}
