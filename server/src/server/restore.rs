//! Creates a member from a state that comes from outside, in an empty data directory, as if the cluster had applied
//! one entry.

use bytes::Bytes;
use tokio::sync::mpsc;

use super::opened::{begin_log, open_log};
use crate::apply::apply_batch;
use crate::command::{Body, Command, Header, MemberRecord, ProposalId};
use crate::config::Config;
use crate::consensus::types::{AppendBatch, AppendToken, Entry, HardState, Payload};
use crate::identity::{Identity, Life};
use crate::mvcc::{AppliedMark, Store, StoreError};
use crate::node::Fatal;
use crate::node::declared::founders;
use crate::node::members_file::Kept;
use crate::node::snapshot::{self, STATE_FILE, STATE_FILE_NEW};
use crate::platform::{Open, Platform, blocking};
use crate::wal;

/// Who a restored member is.
#[derive(Debug)]
pub struct Origin {
    /// The ids of the member and its cluster.
    pub identity: Identity,
    /// All members, sorted by id.
    pub founders: Vec<MemberRecord>,
    /// The highest term that clients may have seen under this cluster id.
    pub term: u64,
    /// Requests that the source of the state logged after it. Only a single member may have any.
    pub pending: Vec<Body>,
}

/// Writes the state and the log of the member that `config` describes. The chunks are those of a
/// [`Build`](crate::mvcc::Build).
///
/// # Errors
/// When the directory has a member already, the chunks end early, or the disk fails.
pub async fn restore(
    config: &Config,
    platform: &Platform,
    chunks: mpsc::Receiver<Bytes>,
) -> Result<(), Fatal> {
    let identity = config.identity()?;
    let origin = Origin { identity, founders: founders(config), term: 0, pending: Vec::new() };
    restore_as(config, platform, origin, chunks).await.map(drop)
}

/// Like [`restore`], with only the limits taken from `config`. Returns false, and creates no member, if the pending
/// requests change keys or leases: then the state is incomplete.
///
/// # Errors
/// As [`restore`].
pub async fn restore_as(
    config: &Config,
    platform: &Platform,
    origin: Origin,
    chunks: mpsc::Receiver<Bytes>,
) -> Result<bool, Fatal> {
    let Origin { identity, founders, term: last_term, pending } = origin;
    let disk = &platform.disk;
    disk.lock().await.map_err(Fatal::io("lock the data directory"))?;
    let has_log = !wal::own_paths(&**disk).await.map_err(Fatal::io("list the log"))?.is_empty();
    if has_log || disk.open(STATE_FILE, Open::Existing).await.is_ok() {
        let why = "the data directory has a member already: restore into an empty one";
        return Err(Fatal::io("restore")(std::io::Error::other(why)));
    }
    let store = snapshot::write(platform, identity, config.limits.store, chunks, false).await?;
    let applied = blocking(disk, move || apply_pending(&store, pending)).await?;
    let Some(AppliedMark { index, term }) = applied else {
        snapshot::remove_if_there(disk, STATE_FILE_NEW).await?;
        return Ok(false);
    };
    snapshot::put_in_place(disk).await?;
    let life = Life { incarnation: platform.entropy.next_u64().max(1), boot: 1 };
    let stands = HardState { term, vote: 0, commit: index };
    begin_log(config, platform, identity, life, stands).await?;
    if last_term > term {
        // A separate batch, because the start of the log must keep the term of the state's last entry.
        let (mut wal, _) = open_log(config, platform, identity).await?;
        let hard_state = Some(HardState { term: last_term, ..stands });
        let token = AppendToken(0);
        wal.append(&AppendBatch { token, hard_state, entries: vec![], snapshot: None }).await?;
        wal.sync().await?;
    }
    // These are the founders, regardless of the flags at the first start.
    let kept = Kept::of_founders(identity, founders);
    kept.write(&**disk).await.map_err(Fatal::io("write the list of members"))?;
    disk.sync_dir("").await.map_err(Fatal::io("sync the data directory"))?;
    Ok(true)
}

/// Applies the requests durably and returns the applied mark, or `None` if they change keys or leases.
///
/// Their effects are not accepted: etcd may have rejected a request for a reason that the state does not show, such
/// as an alarm.
fn apply_pending(store: &Store, pending: Vec<Body>) -> Result<Option<AppliedMark>, StoreError> {
    let applied = store.applied();
    if pending.is_empty() {
        return Ok(Some(applied));
    }
    let (revision, leases) = (store.revision(), store.leases());
    for (sequence, body) in (1_u64..).zip(pending) {
        // No member has id 0, so these ids collide with no later proposal.
        let header = Header::of(ProposalId { member: 0, boot: 1, sequence });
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
