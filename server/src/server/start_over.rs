//! A member that joins without a log, under an id that was removed: the next process asks anew who it is.
//!
//! Whoever told that id had not heard of the removal, or of the new member at the same URLs. The log was not begun, or
//! is lost, so nothing on the disk is worth anything.

use std::sync::Arc;

use super::repair::{LOG_LOST, STATE_DIFFERS, STATE_LOST};
use crate::node::snapshot::{self, STATE_FILE};
use crate::node::{Fatal, members_file, met_file};
use crate::platform::Disk;
use crate::wal;

/// Removes what is there of a log.
pub(super) async fn remove_log(disk: &Arc<dyn Disk>) -> Result<(), Fatal> {
    for path in wal::own_paths(&**disk).await.map_err(Fatal::io("list the log"))? {
        snapshot::remove_if_there(disk, &path).await?;
    }
    Ok(())
}

/// Empties the disk of such a member; hands any other end back. `may_join` is what the flags say: the id tells a founder,
/// and it may be that of the member before.
pub(super) async fn start_over(fatal: Fatal, may_join: bool, disk: &Arc<dyn Disk>) -> Fatal {
    if !may_join || !matches!(fatal, Fatal::Removed { .. }) {
        return fatal;
    }
    let emptied = async {
        remove_log(disk).await?;
        let words = [STATE_LOST, STATE_DIFFERS, LOG_LOST];
        for name in [STATE_FILE, members_file::FILE, met_file::FILE].into_iter().chain(words) {
            snapshot::remove_if_there(disk, name).await?;
        }
        disk.sync_dir("").await.map_err(Fatal::io("sync the data directory"))
    };
    match emptied.await {
        Ok(()) => Fatal::StartsAnew(Box::new(fatal)),
        Err(error) => error,
    }
}
