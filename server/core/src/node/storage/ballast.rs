//! The ballast file: reserved disk space that is released when the disk fills up.
//!
//! Storage cannot recover from ENOSPC in the middle of a write: redb rejects all use after an error, and the WAL must
//! not miss a batch. So the data directory holds a file of zeros. The first write that runs out of space truncates
//! that file and retries. From then on the WAL accepts no entries: the member rejects writes, steps down as leader,
//! and keeps serving the data it has. The store can still be flushed into the released space. The WAL resumes once the
//! ballast fits on the disk again.

use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::Notify;

use crate::node::Fatal;
use crate::platform::{Disk, StateFile, blocking};
use crate::{planted, probe};

/// Name of the ballast file in the data directory.
pub const FILE: &str = "ballast";
/// Size of each write that fills the ballast, in bytes.
const PIECE_BYTES: u64 = 1 << 20;

/// Reserved disk space that is released when a write fails with ENOSPC.
#[derive(Debug)]
pub struct Ballast {
    file: Box<dyn StateFile>,
    bytes: u64,
    /// Whether the space is reserved. Locked during the release, so other writers that hit ENOSPC wait for it.
    is_held: Mutex<bool>,
    /// Locked while the file is being filled, which can make a store write on another thread hit ENOSPC.
    filling: Mutex<()>,
    given_up: Notify,
}

impl Ballast {
    /// Opens the ballast file as the previous process left it. `bytes` is its full size.
    pub fn open(disk: &dyn Disk, bytes: u64) -> io::Result<Ballast> {
        let file = disk.state_file(FILE)?;
        let size = file.size()?;
        if size > 0 && size < bytes {
            // The previous process exited while filling the file. The WAL and the store may need that space.
            file.set_len(0)?;
        }
        let is_held = Mutex::new(size >= bytes);
        Ok(Ballast { file, bytes, is_held, filling: Mutex::default(), given_up: Notify::new() })
    }

    /// Returns whether the space is reserved, which means that the disk is not full.
    pub fn is_held(&self) -> bool {
        *self.held()
    }

    /// Waits until the ballast is released. Returns immediately if that has happened since the last call.
    pub async fn given_up(&self) {
        self.given_up.notified().await;
    }

    fn held(&self) -> MutexGuard<'_, bool> {
        self.is_held.lock().expect("lock poisoned")
    }

    /// Reserves the space if the disk has enough. Returns whether the ballast is now held. Any other write error
    /// is fatal, as it is for the WAL and the store: freeing space would not help.
    pub async fn reserve(self: &Arc<Ballast>, disk: &Arc<dyn Disk>) -> Result<bool, Fatal> {
        if self.is_held() {
            return Ok(true);
        }
        let ballast = self.clone();
        let filled = blocking(disk, move || ballast.fill()).await;
        if planted!("write_error_taken_for_full_disk") {
            return Ok(filled.is_ok());
        }
        match filled {
            Ok(()) => Ok(true),
            Err(error) if is_out_of_space(&error) => Ok(false),
            Err(error) => Err(Fatal::io("write the ballast file")(error)),
        }
    }

    fn fill(&self) -> io::Result<()> {
        let _filling = self.filling.lock().expect("lock poisoned");
        let zeros = vec![0; PIECE_BYTES.min(self.bytes) as usize];
        let filled = (0..self.bytes).step_by(PIECE_BYTES as usize).try_for_each(|offset| {
            let left = (self.bytes - offset).min(PIECE_BYTES) as usize;
            self.file.write(offset, &zeros[..left])
        });
        if filled.is_err() {
            let _ = self.file.set_len(0);
        }
        *self.held() = filled.is_ok();
        filled
    }

    /// Releases the ballast if `done` failed for lack of space, and returns whether to retry the operation.
    pub(crate) fn release_if_full<T>(&self, done: &io::Result<T>) -> bool {
        let Err(error) = done else { return false };
        let is_full = is_out_of_space(error);
        // Wait for a concurrent fill: it either fails and frees its space, or succeeds and is released below.
        let _filled = is_full.then(|| self.filling.lock().expect("lock poisoned"));
        let mut is_held = self.held();
        if is_full && std::mem::take(&mut *is_held) {
            probe!("disk full, ballast released");
            tracing::warn!("the disk is full: rejecting writes until space is available");
            let _ = self.file.set_len(0);
            self.given_up.notify_one();
        }
        is_full
    }
}

fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

#[cfg(all(test, not(madsim)))]
mod tests;
