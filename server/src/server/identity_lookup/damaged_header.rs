//! Finds the owner of a data directory whose `members` file and first WAL header are both unreadable.

use std::sync::Arc;

use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::node::storage::snapshot::STATE_FILE;
use crate::platform::{Open, Platform, StateFile, blocking};
use crate::{mvcc, wal};

/// Returns the identity in a later segment or in the state file. Returns `None` if there is no WAL, because a state
/// file on its own may be a copy from another member.
pub(super) async fn owner(platform: &Platform, limits: StoreLimits) -> Option<Identity> {
    let disk = &platform.disk;
    let segments = wal::segment_paths(&**disk).await.ok()?;
    if segments.is_empty() {
        return None;
    }
    if let Some(identity) = wal::salvage::owner(&**disk).await {
        return Some(identity);
    }
    // `state_file` would create a missing file.
    disk.open(STATE_FILE, Open::Existing).await.ok()?;
    let file: Arc<dyn StateFile> = Arc::from(disk.state_file(STATE_FILE).ok()?);
    blocking(disk, move || mvcc::salvage::owner(&file, limits)).await
}
