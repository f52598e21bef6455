//! Takes over an etcd data directory, so that the member starts with etcd's keys, ids, members and term.
//!
//! Two kinds of directory are accepted: the output of `etcdutl snapshot restore`, and that of a stopped single-member
//! etcd. Members of a larger cluster may have stopped at different indexes, so they must be restored from a snapshot.
//! etcd's files are kept in a renamed directory.

mod directory;
mod origin;

use std::fs::File;
use std::io;
use std::path::Path;

use mettle_core::node::storage::snapshot::{STATE_FILE, STATE_FILE_NEW, remove_if_there};
use mettle_core::node::{Fatal, membership::members_file};
use mettle_core::wal;

use crate::etcd_file::{Reader, SkippedChecks};
use crate::etcd_guard::MEMBER;
use crate::flags::Flags;
use crate::server;
use crate::snapshot_command::{Disk, RestoreTarget};
use directory::TAKEN;
pub use directory::prepare;

/// Converts etcd's data in the data directory, and returns a summary for the log. Call [`prepare`] first.
///
/// # Errors
/// Returns a message for the operator that includes the remedy.
pub fn adopt(flags: &Flags) -> Result<String, String> {
    let data_dir = flags.data_dir();
    let refused = |why: String| {
        format!(
            "cannot take over --data-dir {}: the etcd that owns member/ {why}; start that etcd again, save a \
             snapshot with etcdctl, and restore it into a new directory with `mettled snapshot restore`",
            data_dir.display()
        )
    };
    let failed = |error: io::Error| format!("cannot take over {}: {error}", data_dir.display());
    let unreadable = |error: io::Error| refused(format!("cannot be read: {error}"));
    let config = flags.config().map_err(|error| error.to_string())?;
    if config.limits.store.is_keyless {
        return Err("--arbiter is set, but the data directory holds etcd's data: use an empty one"
            .to_owned());
    }
    // The lock keeps etcd from starting until its directory is renamed.
    let database = File::open(data_dir.join(MEMBER).join("snap/db")).map_err(unreadable)?;
    if database.try_lock_shared().is_err() {
        return Err(refused("is still running".to_owned()));
    }
    let bytes = database.metadata().map_err(unreadable)?.len();
    let source = Disk(database.try_clone().map_err(unreadable)?);
    let waived = SkippedChecks { hash: true, auth: false };
    let reader = Reader::open(source, bytes, waived).map_err(|error| refused(error.to_string()))?;
    let last = origin::read(flags, &reader).map_err(refused)?;
    let (last_index, applied) = (last.last_index, reader.consistent_index());
    let origin = origin::check(last).map_err(refused)?;
    let (identity, revision) = (origin.identity, reader.summary().revision);

    let target = RestoreTarget::lock(flags)?;
    // Another process may have finished the takeover before this one got the lock.
    if !prepare(flags)? {
        return Err(format!("{} was taken over by another process", data_dir.display()));
    }
    directory::begin(&data_dir).map_err(failed)?;
    remove_own_files(&target, &data_dir)?;
    let imported = target.import(reader, identity.cluster_id, |chunks| {
        server::restore_as(&config, &target.platform, origin, chunks)
    });
    if imported != Ok(true) {
        remove_own_files(&target, &data_dir)?;
        directory::remove_marker(&data_dir).map_err(failed)?;
        return Err(refused(match imported {
            Err(why) => format!("cannot be imported: {why}"),
            Ok(_) => format!(
                "was not shut down cleanly: its WAL ends at entry {last_index}, but its database is at entry {applied} \
                 (start it again, put any key, and stop it with SIGTERM)"
            ),
        }));
    }
    directory::commit(&data_dir).map_err(failed)?;
    Ok(format!(
        "took over etcd's data for {identity} at revision {revision}; etcd's files are in {TAKEN}/"
    ))
}

/// Removes the output of an unfinished takeover. Safe only while the marker file exists, which proves that no member
/// has used that output.
fn remove_own_files(target: &RestoreTarget, data_dir: &Path) -> Result<(), String> {
    let disk = &target.platform.disk;
    let removed: Result<(), Fatal> = target.runtime.block_on(async {
        let segments = wal::own_paths(&**disk).await.map_err(Fatal::io("list the WAL"))?;
        let others = [STATE_FILE, STATE_FILE_NEW, members_file::FILE];
        for path in segments.iter().map(String::as_str).chain(others) {
            remove_if_there(disk, path).await?;
        }
        if !segments.is_empty() {
            disk.sync_dir(wal::DIR).await.map_err(Fatal::io("sync the WAL directory"))?;
        }
        disk.sync_dir("").await.map_err(Fatal::io("sync the data directory"))
    });
    removed.map_err(|error| format!("cannot take over {}: {error}", data_dir.display()))
}
