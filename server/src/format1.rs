//! Converts a data directory of format 1 (commit 057aa02) to the current format, before the member starts.
//!
//! The old files stay unchanged until the new state and WAL are durable next to them. Then `swap` replaces them.
//! After a crash, the next start either writes the new files again or resumes the swap.
//!
//! Members convert independently, possibly at different applied indexes. So a converted entry depends only on the old
//! entry, and a converted state equals the result of applying the converted entries up to its index.

mod entry;
mod log;
mod overlay;
mod state;
mod swap;
#[cfg(test)]
mod tests;

use std::fs::{File, TryLockError};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use mettle_core::config::{Config, cluster_id};
use mettle_core::consensus::types::{AppendBatch, AppendToken, Stored};
use mettle_core::identity::Identity;
use mettle_core::limits::StoreLimits;
use mettle_core::mvcc::{AppliedMark, Import, SnapshotBuilder, StoreError};
use mettle_core::node::membership::initial_members::founders;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::storage::snapshot::STATE_FILE;
use mettle_core::platform::{Disk, real};
use mettle_core::wal::{self, Options, Wal, WalError};

use self::log::OldLog;
use self::state::OldState;
use crate::flags::Flags;

/// The lock file of a data directory, in every format.
const LOCK: &str = "LOCK";

/// Converts the data directory of `flags` if it has format 1, and returns a line for the log. For any other directory
/// it writes nothing and returns `None`.
///
/// The caller must not hold the directory lock, and must not be inside a runtime.
///
/// # Errors
/// Returns a message for the operator if the directory is in use, its files are corrupt, or an I/O error occurs.
pub fn convert(flags: &Flags) -> Result<Option<String>, String> {
    let dir = flags.data_dir();
    if !swap::is_committed(&dir) && !is_format_1(&dir) {
        return Ok(None);
    }
    let converted = lock(&dir).and_then(|lock| {
        let converted = convert_locked(&dir, flags);
        // Closing the file does not release the lock while a forked child shares the descriptor.
        let _ = lock.unlock();
        converted
    });
    converted.map_err(|why| format!("{}: {why}", dir.display()))
}

/// Falls back to the state file if no WAL header is valid, so that WAL repair does not delete a corrupt format 1 WAL.
fn is_format_1(dir: &Path) -> bool {
    match log::version(&dir.join(wal::DIR)) {
        Some(version) => version == log::VERSION,
        None => state::is_format_1(&dir.join(STATE_FILE)),
    }
}

fn lock(dir: &Path) -> Result<File, String> {
    let mut options = File::options();
    options.write(true).create(true).truncate(false).mode(0o600);
    let file = options.open(dir.join(LOCK)).map_err(|error| format!("{LOCK}: {error}"))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err("another server uses this directory".to_owned()),
        Err(TryLockError::Error(error)) => Err(format!("{LOCK}: {error}")),
    }
}

fn convert_locked(dir: &Path, flags: &Flags) -> Result<Option<String>, String> {
    let interrupted = |error: std::io::Error| {
        format!("the conversion from format 1 was interrupted: {error}; the next start resumes it")
    };
    let summary = if swap::is_committed(dir) {
        "finished an interrupted conversion of the data directory from format 1".to_owned()
    } else if is_format_1(dir) {
        let summary = stage(dir, flags).map_err(|why| {
            // Best effort, to free the space. The next attempt removes any leftovers.
            let _ = swap::discard(dir);
            format!("cannot convert from format 1, the old files are unchanged: {why}")
        })?;
        swap::commit(dir).map_err(interrupted)?;
        summary
    } else {
        // Another process converted the directory before this process got the lock.
        return Ok(None);
    };
    while swap::step(dir).map_err(interrupted)? {}
    Ok(Some(summary))
}

/// Writes the converted files next to the old ones, and returns a summary for the log.
fn stage(dir: &Path, flags: &Flags) -> Result<String, String> {
    let config = flags.config().map_err(|error| error.to_string())?;
    let OldLog { identity, stored } = log::read(&dir.join(wal::DIR))?;
    let state = OldState::open(&dir.join(STATE_FILE), identity).map_err(old_state_error)?;
    let stored = reconcile(stored, &state, identity)?;
    let summary = format!(
        "converted the data directory of {identity} from format 1: the state is at entry {} and \
         revision {}, the log ends at entry {}",
        stored.applied,
        state.standing.revision,
        last_index(&stored)
    );

    swap::discard(dir)
        .map_err(|error| format!("cannot remove an unfinished conversion: {error}"))?;
    let disk = real::platform(dir).map_err(|error| error.to_string())?.disk;
    // Keep the keys even with `--arbiter`. The member then refuses to start, and nothing is lost.
    write_state(
        &*disk,
        &state,
        identity,
        StoreLimits { is_keyless: false, ..config.limits.store },
    )?;
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let runtime = runtime.map_err(|error| format!("cannot start the runtime: {error}"))?;
    runtime.block_on(write_log(&disk, identity, stored)).map_err(|error| error.to_string())?;
    if let Some(members) = members(&config, identity) {
        let written = runtime.block_on(members.write(&*disk));
        written.map_err(|error| format!("cannot write the member list: {error}"))?;
    }
    Ok(summary)
}

fn old_state_error(error: StoreError) -> String {
    format!("{STATE_FILE}: {error}")
}

fn last_index(stored: &Stored) -> u64 {
    stored.entries.last().map_or(stored.snapshot.index, |entry| entry.index)
}

/// Checks that the WAL and the state are consistent, by the recovery rules of format 1.
fn reconcile(stored: Stored, state: &OldState, identity: Identity) -> Result<Stored, String> {
    let AppliedMark { index, term } = state.standing.applied;
    let (start, last) = (stored.snapshot.index, last_index(&stored));
    let mismatch = || {
        format!(
            "the state is at entry {index}, but the log begins after entry {start} and ends at \
             entry {last}: a file was lost, or replaced by an older copy"
        )
    };
    if index < start {
        return Err(mismatch());
    }
    let mut stored = stored.settle(index, term).map_err(|broken| broken.to_string())?;
    // The state may only be ahead of the log if it came from a leader's snapshot.
    if stored.snapshot.index != start && state.installed != index {
        return Err(mismatch());
    }
    // A single voter's whole log is committed. Record that, since `snapshot save` may have no member list to infer it.
    if cluster_id(vec![identity.member_id]) == identity.cluster_id {
        stored.hard_state.commit = last_index(&stored);
    }
    Ok(stored)
}

fn write_state(
    disk: &dyn Disk,
    old: &OldState,
    identity: Identity,
    limits: StoreLimits,
) -> Result<(), String> {
    let name = swap::STAGED_STATE;
    let failed = |error: StoreError| format!("cannot write {name}: {error}");
    let file = disk.state_file(name).map_err(|error| format!("cannot create {name}: {error}"))?;
    let mut import = Import::begin(file, identity, limits).map_err(failed)?;
    let last_proposal = entry::proposal_id(old.standing.applied.index);
    let mut build =
        SnapshotBuilder::resume(identity.cluster_id, old.standing, &old.cluster, last_proposal);
    let mut after = None;
    loop {
        let records = old.records_after(after).map_err(old_state_error)?;
        let Some((last, _)) = records.last() else { break };
        after = Some(*last);
        for (revision, kv) in &records {
            for chunk in build.add(*revision, kv) {
                import.take(&chunk).map_err(failed)?;
            }
        }
    }
    import.take(&build.end()).map_err(failed)?;
    import.finish(false).map(drop).map_err(failed)
}

async fn write_log(
    disk: &Arc<dyn Disk>,
    identity: Identity,
    stored: Stored,
) -> Result<(), WalError> {
    let empty = || AppendBatch {
        token: AppendToken(0),
        hard_state: None,
        entries: Vec::new(),
        snapshot: None,
    };
    let Stored { hard_state, snapshot, entries, .. } = stored;
    let dir = swap::staged_log();
    let (mut wal, _) = Wal::open(Arc::clone(disk), &dir, identity, Options::default()).await?;
    wal.begin_life(entry::INCARNATION).await?;
    wal.append(&AppendBatch { snapshot: Some(snapshot), ..empty() }).await?;
    for entry in entries {
        wal.append(&AppendBatch { entries: vec![entry], ..empty() }).await?;
    }
    // The hard state goes last, because its commit index must not exceed the last entry.
    wal.append(&AppendBatch { hard_state: Some(hard_state), ..empty() }).await?;
    wal.seal().await
}

/// Builds the member list from the flags, because format 1 stores no peer URLs. Returns `None` unless the flags'
/// member ids hash to the stored cluster id; the first start with the right flags then writes the list.
fn members(config: &Config, identity: Identity) -> Option<MembersFile> {
    let founders = founders(config);
    let ids = founders.iter().map(|member| member.id).collect();
    (cluster_id(ids) == identity.cluster_id).then(|| MembersFile::of_founders(identity, founders))
}
