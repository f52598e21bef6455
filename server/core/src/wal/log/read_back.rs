//! Read-back verification: rereads a write from the disk before it is acknowledged.
//!
//! A faulty disk can acknowledge a write and its fsync without storing the data. At the end of the log, recovery cannot
//! distinguish such a lost write from a torn one, so the member would lose an acknowledged entry, or vote twice in one
//! term. Without `Options::reads_back`, only a new term or vote is verified. See `docs/design/storage.md`.

use super::Wal;
use crate::wal::error::{Damage, WalError};
use crate::{planted, probe};

/// Position and checksum of one write to the active segment, excluding its zero padding.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    offset: u64,
    len: usize,
    crc: u32,
}

impl Write {
    pub(super) fn new(offset: u64, batches: &[u8]) -> Write {
        Write { offset, len: batches.len(), crc: crc32c::crc32c(batches) }
    }
}

impl Wal {
    /// Returns whether the next sync must be read back and verified.
    pub(super) fn must_read_back(&self) -> bool {
        if planted!("vote_not_read_back") {
            return self.options.reads_back;
        }
        if planted!("entries_not_read_back") {
            return self.holds_vote;
        }
        self.holds_vote || self.options.reads_back
    }

    /// After a sync, rereads all of its writes from the disk and compares their checksums, if verification is required.
    ///
    /// Writes that precede the vote are verified too, because recovery stops at the first missing batch.
    pub(super) async fn read_back(&mut self) -> Result<(), WalError> {
        let writes = std::mem::take(&mut self.writes);
        if !self.must_read_back() {
            return Ok(());
        }
        self.holds_vote = false;
        let path = self.active_path();
        for Write { offset, len, crc: written } in writes {
            let bytes = self.file.read_from_disk(offset, len).await;
            let read = crc32c::crc32c(&self.checked("read", &path, bytes)?);
            if read != written {
                self.poisoned = true;
                probe!("wal read-back mismatch");
                let damage = Damage::NotKept { written, read };
                return Err(WalError::Corrupt { path, offset, damage });
            }
        }
        Ok(())
    }
}
