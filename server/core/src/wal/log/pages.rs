//! Page-aligned WAL writes, and preallocation of the segment file with zeros.

use bytes::Bytes;

use super::Wal;
use super::read_back::Write;
use crate::planted;
use crate::wal::error::WalError;
use crate::wal::layout::{PAGE, fill_page, next_page};

/// Files grow in steps of the segment size divided by this. A sync takes half as long if the file length is unchanged.
const PREALLOCATION_DIVISOR: u64 = 32;

impl Wal {
    pub(super) async fn write_out(&mut self) -> Result<(), WalError> {
        let len = self.buffer.len();
        // Track the write for read-back verification, because a vote may be appended before the next sync.
        let (offset, bytes) = self.take_buffer(true);
        let timer = self.meters.as_ref().map(|meters| meters.wal_write(len));
        let done = self.file.write_at(offset, bytes).await;
        drop(timer);
        self.written_to_active(done)
    }

    /// Empties the buffer and returns the file offset and padded bytes to write. The write position advances right
    /// away, which is safe because a failed write poisons the WAL.
    pub(super) fn take_buffer(&mut self, may_be_read_back: bool) -> (u64, Bytes) {
        let mut bytes = std::mem::take(&mut self.buffer);
        let offset = next_page(self.written);
        // Planted bug: rewrites the sector that holds the previous write's end.
        let offset = if planted!("wal_write_shares_sector") { self.written } else { offset };
        self.written = offset + bytes.len() as u64;
        if may_be_read_back {
            self.writes.push(Write::new(offset, &bytes));
        }
        fill_page(&mut bytes);
        let end = offset + bytes.len() as u64;
        if end > self.filled {
            bytes.resize(bytes.len() + self.preallocation_len(bytes.len(), end), 0);
            self.filled = offset + bytes.len() as u64;
        }
        (offset, Bytes::from(bytes))
    }

    /// Returns how many zero bytes to preallocate after a write of `len` bytes that extends the file to offset `end`.
    fn preallocation_len(&self, len: usize, end: u64) -> usize {
        let ahead = next_page(self.options.segment_bytes / PREALLOCATION_DIVISOR) as usize;
        // Large writes are slow anyway, and preallocating for them would write every byte twice.
        let is_small = len <= (ahead / 8).max(PAGE);
        let remaining = self.options.segment_bytes.saturating_sub(end) as usize;
        if is_small { ahead.min(remaining / PAGE * PAGE) } else { 0 }
    }
}
