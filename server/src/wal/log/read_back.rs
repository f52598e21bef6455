//! Reads a new term or vote back from the medium before anybody hears of it (docs/decisions/0027).
//!
//! A disk may answer a write and its sync, and keep nothing. At the end of the log, recovery cannot tell such a loss
//! from a torn tail, and the member would vote again in the same term. Entries are read back only on request,
//! since that costs a read for every sync.

use super::Wal;
use crate::wal::error::{Damage, WalError};
use crate::{planted, probe};

/// A write to the last segment, without the zeros behind its batches.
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
    /// Whether the next sync is read back.
    pub(super) fn must_read_back(&self) -> bool {
        (self.holds_vote && !planted!("S38")) || self.options.reads_back
    }

    /// After a sync: compares the medium with every write of that sync, if the log must.
    ///
    /// Recovery ends at the first batch that is missing, so the writes before the vote count too.
    pub(super) async fn read_back(&mut self) -> Result<(), WalError> {
        let writes = std::mem::take(&mut self.writes);
        if !self.must_read_back() {
            return Ok(());
        }
        self.holds_vote = false;
        let path = self.active_path();
        let forgotten = self.file.forget_cached().await;
        self.checked("read", &path, forgotten)?;
        for Write { offset, len, crc: written } in writes {
            let bytes = self.file.read_at(offset, len).await;
            let read = crc32c::crc32c(&self.checked("read", &path, bytes)?);
            if read != written {
                self.poisoned = true;
                probe!("wal write not kept");
                let damage = Damage::NotKept { written, read };
                return Err(WalError::Corrupt { path, offset, damage });
            }
        }
        Ok(())
    }
}
