//! Finds the owner of a data directory whose `members` file and first WAL header are both unreadable.

use std::sync::Arc;

use mettle_core::identity::Identity;
use mettle_core::limits::StoreLimits;
use mettle_core::node::Fatal;
use mettle_core::node::storage::snapshot::{STATE_FILE, ensure_durable};
use mettle_core::platform::{Open, Platform, StateFile, blocking};
use mettle_core::{mvcc, wal};

use crate::planted;

/// Returns the identity in a later segment or in the state file. Returns `None` if there is no WAL, because a state
/// file on its own may be a copy from another member.
pub(super) async fn owner(
    platform: &Platform,
    limits: StoreLimits,
) -> Result<Option<Identity>, Fatal> {
    let disk = &platform.disk;
    let segments = wal::segment_paths(&**disk).await.unwrap_or_default();
    if segments.is_empty() {
        return Ok(None);
    }
    if let Some(identity) = wal::salvage::owner(&**disk).await {
        return Ok(Some(identity));
    }
    // `state_file` would create a missing file.
    let Ok(existing) = disk.open(STATE_FILE, Open::Existing).await else { return Ok(None) };
    if planted!("identity_read_from_page_cache") {
        return Ok(state_owner(platform, limits).await);
    }
    ensure_durable(&*existing).await?;
    Ok(state_owner(platform, limits).await)
}

async fn state_owner(platform: &Platform, limits: StoreLimits) -> Option<Identity> {
    let disk = &platform.disk;
    let file: Arc<dyn StateFile> = Arc::from(disk.state_file(STATE_FILE).ok()?);
    blocking(disk, move || mvcc::salvage::owner(&file, limits)).await
}
