//! Detects a data directory that was put back from a file copy.
//!
//! Such a copy is consistent, but may lack votes and acknowledged writes. No tool preserves a file's creation time,
//! so the member keeps a file that contains its own.

use std::io;
use std::time::UNIX_EPOCH;

use mettle_core::mvcc::record;
use mettle_core::node::Fatal;
use mettle_core::node::storage::atomic_file;
use mettle_core::platform::{Disk, Open};
use mettle_core::wal;

/// It is beside the WAL, which holds the member's promises.
const FILE: &str = "wal/birth";

/// Returns whether the stamp is in another file than the one that it was written to.
pub(super) async fn is_copied(disk: &dyn Disk) -> bool {
    let Some(actual) = birth_ns(disk).await else { return false };
    let sealed = atomic_file::read(disk, FILE).await.unwrap_or_default();
    record::open::<u128>(FILE.as_bytes(), &sealed).is_ok_and(|stamped| stamped != actual)
}

/// Writes the stamp to a new file, so that a copy from an earlier start is noticed even if it overwrites that file.
pub(super) async fn renew(disk: &dyn Disk) -> Result<(), Fatal> {
    if disk.birth(wal::DIR).await.is_none() {
        return Ok(());
    }
    let renewed = async {
        if birth_ns(disk).await.is_some() {
            disk.remove(FILE).await?;
        }
        let file = disk.open(FILE, Open::Truncate).await?;
        if let Some(birth) = birth_ns(disk).await {
            file.write_at(0, record::seal(FILE.as_bytes(), &birth).into()).await?;
        }
        file.sync_data().await?;
        disk.sync_dir(wal::DIR).await
    };
    let renewed: io::Result<()> = renewed.await;
    renewed.map_err(Fatal::io(format!("write {FILE}")))
}

async fn birth_ns(disk: &dyn Disk) -> Option<u128> {
    Some(disk.birth(FILE).await?.duration_since(UNIX_EPOCH).ok()?.as_nanos())
}
