//! Writes the log: each write begins on a new page, and a small write leaves pages of zeros behind its end.

use bytes::Bytes;

use super::Wal;
use super::read_back::Write;
use crate::planted;
use crate::wal::error::WalError;
use crate::wal::layout::{PAGE, fill_page, next_page};

/// A file grows by zeros, at most this part of a segment at a time: while its length stays, a sync takes half as long.
const AHEAD: u64 = 32;

impl Wal {
    pub(super) async fn write_out(&mut self) -> Result<(), WalError> {
        // A vote may follow before the next sync.
        let (offset, bytes) = self.take_buffer(true);
        let done = self.file.write_at(offset, bytes).await;
        self.written_to_active(done)
    }

    /// What is gathered, and where it is to be written. No use of the log follows if that fails.
    pub(super) fn take_buffer(&mut self, may_be_read_back: bool) -> (u64, Bytes) {
        let mut bytes = std::mem::take(&mut self.buffer);
        let offset = if planted!("M07") { self.written } else { next_page(self.written) };
        self.written = offset + bytes.len() as u64;
        if may_be_read_back {
            self.writes.push(Write::new(offset, &bytes));
        }
        fill_page(&mut bytes);
        let end = offset + bytes.len() as u64;
        if end > self.filled {
            bytes.resize(bytes.len() + self.zeros_ahead(bytes.len(), end), 0);
            self.filled = offset + bytes.len() as u64;
        }
        (offset, Bytes::from(bytes))
    }

    /// How many zeros a write of `len` bytes leaves behind it, where it makes the segment `end` bytes long.
    fn zeros_ahead(&self, len: usize, end: u64) -> usize {
        let ahead = next_page(self.options.segment_bytes / AHEAD) as usize;
        // A larger write takes long by itself, and everything would be written twice.
        let is_small = len <= (ahead / 8).max(PAGE);
        let room = self.options.segment_bytes.saturating_sub(end) as usize;
        if is_small { ahead.min(room / PAGE * PAGE) } else { 0 }
    }
}
