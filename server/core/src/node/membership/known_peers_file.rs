//! The known-peers file (`met`), which lets a member recognize a peer that returns after losing its disk.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use crate::identity::Identity;
use crate::mvcc::record;
use crate::node::storage::atomic_file;
use crate::peer::{FirstIncarnations, PeerRegistry};
use crate::planted;
use crate::platform::{Disk, Platform};

pub const FILE: &str = "met";

/// Delay before a failed write is retried.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Returns the checksum salt. It includes the owner, so another member's file is treated as corrupt.
fn salt(owner: Identity) -> Vec<u8> {
    [FILE.as_bytes(), &owner.cluster_id.to_le_bytes(), &owner.member_id.to_le_bytes()].concat()
}

/// Reads the known peers. A missing or unreadable file gives an empty list, which refills as running peers connect.
pub async fn read(disk: &dyn Disk, owner: Identity) -> FirstIncarnations {
    let sealed = atomic_file::read(disk, FILE).await;
    if planted!("known_peers_forgotten") {
        return FirstIncarnations::new();
    }
    let read = match sealed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return FirstIncarnations::new(),
        Err(error) => Err(error.to_string()),
        Ok(sealed) => record::open(&salt(owner), &sealed),
    };
    read.unwrap_or_else(|why| {
        tracing::warn!(
            file = FILE,
            why,
            "cannot read the known-peers file: starting with an empty list"
        );
        FirstIncarnations::new()
    })
}

/// Rewrites the file whenever a new peer becomes known. Never returns.
pub async fn keep(platform: Platform, owner: Identity, register: Arc<PeerRegistry>) {
    let acquaintances = register.acquaintances();
    let mut has_warned = false;
    loop {
        let lives = acquaintances.unwritten().await;
        match atomic_file::write(&*platform.disk, FILE, record::seal(&salt(owner), &lives)).await {
            Ok(()) => {
                has_warned = false;
                acquaintances.written(lives);
            }
            Err(error) => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(file = FILE, %error, "failed to write the known-peers file: retrying");
                }
                platform.clock.sleep(RETRY_DELAY).await;
            }
        }
    }
}
