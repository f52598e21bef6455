//! The file that says which peers a member has ever met. By it the member knows a peer that comes without its disk.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::whole_file;
use crate::identity::Identity;
use crate::mvcc::record;
use crate::peer::{FirstLives, Register};
use crate::planted;
use crate::platform::{Disk, Platform};

pub(crate) const FILE: &str = "met";

/// Pause before a write that failed is tried again.
const WRITE_AGAIN_AFTER: Duration = Duration::from_millis(500);

/// The checksum covers the owner, so the file of another member counts as damaged.
fn salt(owner: Identity) -> Vec<u8> {
    [FILE.as_bytes(), &owner.cluster_id.to_le_bytes(), &owner.member_id.to_le_bytes()].concat()
}

/// What was written last; nobody when the file is missing, or cannot be read. The peers that run are met again at once.
pub(crate) async fn read(disk: &dyn Disk, owner: Identity) -> FirstLives {
    let read = match whole_file::read(disk, FILE).await {
        _ if planted!("S47") => return FirstLives::new(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return FirstLives::new(),
        Err(error) => Err(error.to_string()),
        Ok(sealed) => record::open(&salt(owner), &sealed),
    };
    read.unwrap_or_else(|why| {
        tracing::warn!(file = FILE, why, "the list of peers that were met is lost: it begins anew");
        FirstLives::new()
    })
}

/// Writes the file whenever another peer is met. Never returns.
pub(crate) async fn keep(platform: Platform, owner: Identity, register: Arc<Register>) {
    let acquaintances = register.acquaintances();
    let mut has_warned = false;
    loop {
        let lives = acquaintances.unwritten().await;
        match whole_file::write(&*platform.disk, FILE, record::seal(&salt(owner), &lives)).await {
            Ok(()) => {
                has_warned = false;
                acquaintances.written(lives);
            }
            Err(error) => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(file = FILE, %error, "the list of peers that were met is not written yet");
                }
                platform.clock.sleep(WRITE_AGAIN_AFTER).await;
            }
        }
    }
}
