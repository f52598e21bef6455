//! Creates a member in an empty data directory from an imported store, as if the cluster had applied one entry.

use bytes::Bytes;
use mettle_core::apply::apply_batch;
use mettle_core::auth::Caller;
use mettle_core::command::{Body, Command, MemberRecord, ProposalId};
use mettle_core::config::{Config, ConfigError};
use mettle_core::consensus::OriginSource;
use mettle_core::consensus::types::{AppendBatch, AppendToken, Entry, HardState, Payload};
use mettle_core::identity::{BootId, Identity};
use mettle_core::limits::StoreLimits;
use mettle_core::mvcc::{AppliedMark, Store, StoreError};
use mettle_core::node::Fatal;
use mettle_core::node::membership::initial_members::founders;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::storage::snapshot::{self, STATE_FILE, STATE_FILE_NEW};
use mettle_core::platform::{Disk, Open, Platform, blocking};
use mettle_core::wal;
use tokio::sync::mpsc;

use super::data_dir;
use super::startup::{Phase, Record};
use super::storage::{begin_log, open_log};

/// An empty file that makes the restored cluster's first leader skip the revisions that clients may have seen.
const NEW_REVISIONS: &str = "revisions.new";

pub(super) async fn asks_for_new_revisions(disk: &dyn Disk) -> Result<bool, Fatal> {
    let names = disk.list("").await.map_err(Fatal::io("list the data directory"))?;
    Ok(names.iter().any(|name| name == NEW_REVISIONS))
}

/// The identity and cluster metadata of a restored member.
#[derive(Debug)]
pub struct Origin {
    /// The ids of the member and its cluster.
    pub identity: Identity,
    /// All members, sorted by id.
    pub founders: Vec<MemberRecord>,
    /// The highest term that clients may have seen under this cluster id.
    pub term: u64,
    /// Requests in the source's WAL that follow the imported store. Allowed only for a single-member cluster.
    pub pending: Vec<Body>,
    /// Whether the store is a backup, and so may lack writes that clients have seen.
    pub is_backup: bool,
}

/// Writes the store and the WAL of the member that `config` describes. `chunks` come from a
/// [`Build`](mettle_core::mvcc::Build).
///
/// # Errors
/// When the directory already contains a member, the chunks end early, or the disk fails.
pub async fn restore(
    config: &Config,
    platform: &Platform,
    chunks: mpsc::Receiver<Bytes>,
) -> Result<(), Fatal> {
    let identity = config.identity()?;
    let origin = Origin {
        identity,
        founders: founders(config),
        term: 0,
        pending: Vec::new(),
        is_backup: true,
    };
    restore_as(config, platform, origin, chunks).await.map(drop)
}

/// Like [`restore`], but takes only the limits from `config`. Returns `false`, and creates no member, if the pending
/// requests change keys or leases, which means that the imported store is incomplete.
///
/// # Errors
/// As [`restore`].
pub async fn restore_as(
    config: &Config,
    platform: &Platform,
    origin: Origin,
    chunks: mpsc::Receiver<Bytes>,
) -> Result<bool, Fatal> {
    let Origin { identity, founders, term: last_term, pending, is_backup } = origin;
    // No flags could start that directory.
    if founders.len() == 1 && !config.kind().rules().is_copy {
        return Err(ConfigError::ArbiterAlone.into());
    }
    let disk = &platform.disk;
    disk.lock().await.map_err(Fatal::io("lock the data directory"))?;
    let has_log =
        !wal::own_paths(&**disk).await.map_err(Fatal::io("list the WAL segments"))?.is_empty();
    if has_log || disk.open(STATE_FILE, Open::Existing).await.is_ok() {
        let why = "the data directory already contains a member: restore into an empty one";
        return Err(Fatal::io("restore")(std::io::Error::other(why)));
    }
    let chunks = match config.kind().rules().origin {
        OriginSource::Keys => chunks,
        OriginSource::Snapshot => strip_keys(config, platform, identity, chunks).await?,
    };
    let store = snapshot::write(platform, identity, config.limits.store, chunks, false).await?;
    let applied = blocking(disk, move || apply_pending(&store, pending)).await?;
    let Some(AppliedMark { index, term }) = applied else {
        snapshot::remove_if_there(disk, STATE_FILE_NEW).await?;
        return Ok(false);
    };
    if is_backup && !config.limits.reuses_revisions {
        let create = async { disk.open(NEW_REVISIONS, Open::Truncate).await?.sync_data().await };
        create.await.map_err(Fatal::io(format!("write {NEW_REVISIONS}")))?;
    }
    snapshot::put_in_place(disk).await?;
    let life = BootId { incarnation: platform.entropy.next_u64().max(1), boot: 1 };
    let initial = HardState { term, vote: 0, commit: index };
    begin_log(config, platform, identity, life, initial).await?;
    if last_term > term {
        // Use a separate batch, because the WAL must start at the term of the store's last applied entry.
        let (mut wal, _) = open_log(config, platform, identity).await?;
        let hard_state = Some(HardState { term: last_term, ..initial });
        let token = AppendToken(0);
        wal.append(&AppendBatch { token, hard_state, entries: vec![], snapshot: None }).await?;
        wal.sync().await?;
    }
    // These become the initial members, regardless of the flags at the first start.
    let kept = MembersFile::of_founders(identity, founders.clone());
    kept.write(&**disk).await.map_err(Fatal::io("write the members file"))?;
    data_dir::save(disk, &Record::new(identity, founders, Phase::Active)).await?;
    Ok(true)
}

/// Converts a snapshot into one for an arbiter. Its origin must equal the data members', so this imports the keys as
/// they do, into the temporary state file.
async fn strip_keys(
    config: &Config,
    platform: &Platform,
    identity: Identity,
    chunks: mpsc::Receiver<Bytes>,
) -> Result<mpsc::Receiver<Bytes>, Fatal> {
    let limits = StoreLimits { is_keyless: false, ..config.limits.store };
    let store = snapshot::write(platform, identity, limits, chunks, false).await?;
    let export = move || -> Result<Vec<Bytes>, StoreError> {
        let (_, mut export) = store.export_for(true)?;
        std::iter::from_fn(|| export.next_chunk().transpose()).collect()
    };
    let stripped = blocking(&platform.disk, export).await?;
    let (sender, chunks) = mpsc::channel(stripped.len());
    for chunk in stripped {
        sender.try_send(chunk).expect("the channel has room for all chunks");
    }
    Ok(chunks)
}

/// Applies the requests durably and returns the applied mark, or `None` if they change keys or leases.
///
/// Such changes cannot be trusted: etcd may have rejected the request for a reason that the store does not show, such
/// as an alarm.
fn apply_pending(store: &Store, pending: Vec<Body>) -> Result<Option<AppliedMark>, StoreError> {
    let applied = store.applied();
    if pending.is_empty() {
        return Ok(Some(applied));
    }
    let (revision, leases) = (store.revision(), store.leases());
    for (sequence, body) in (1_u64..).zip(pending) {
        // No member has id 0, so these ids collide with no later proposal.
        // Skip permission checks: a write that was denied here but accepted by etcd would go unnoticed.
        let header = Caller::SYSTEM.header(ProposalId { member: 0, boot: 1, sequence });
        let payload = Payload::Command(Command { header, body }.encode());
        let entry = Entry { index: applied.index + sequence, term: applied.term, payload };
        apply_batch(store, &[entry])?;
        if store.revision() != revision {
            return Ok(None);
        }
    }
    if !store.leases().keys().eq(leases.keys()) {
        return Ok(None);
    }
    store.flush().map(Some)
}
