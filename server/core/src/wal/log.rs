//! The WAL writer: append, sync and seal.

mod directory;
mod open;
mod pages;
mod read_back;
mod segments;
mod spares;
mod sweep;

use std::io;
use std::sync::Arc;

pub use self::sweep::{Sweep, SweepResult};
use super::error::{WalError, io_error};
use super::layout::{BATCH_HEADER_LEN, BatchHeader, Stamp, encode_batch, next_page};
use super::record::RecordRef;
use super::segment::{Segment, segment_path};
use crate::consensus::types::{AppendBatch, HardState, Index, SnapshotMark};
use crate::identity::{BootId, Identity};
use crate::meters::Meters;
use crate::platform::{Disk, File};
use crate::{planted, probe};

/// WAL tuning options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Maximum segment size, in bytes. A segment always holds at least one batch, even if that batch is larger.
    pub segment_bytes: u64,
    /// Maximum size, in bytes, up to which queued entries are merged into one batch.
    pub batch_bytes: usize,
    /// Write buffer limit, in bytes. A larger buffer is written to the file before the next sync, to bound memory use.
    pub buffer_bytes: usize,
    /// Whether to read back and verify every sync. A sync that includes a new term or vote is always verified.
    pub reads_back: bool,
    /// Whether an invalid last batch counts as corrupt if all its sectors were written. Otherwise it counts as torn.
    pub rejects_rot: bool,
    /// Maximum number of obsolete segment files kept for reuse by new segments.
    pub spare_segments: usize,
}

impl Default for Options {
    /// Uses 16 MiB segments, enough for 4,096 one-page syncs. Recovery reads one segment into memory at a time.
    fn default() -> Options {
        Options {
            segment_bytes: 16 << 20,
            batch_bytes: 512 << 10,
            buffer_bytes: 1 << 20,
            reads_back: false,
            rejects_rot: false,
            spare_segments: 8,
        }
    }
}

/// An open WAL, which has a single writer. The `wal` module documents the format and the invariants.
pub struct Wal {
    disk: Arc<dyn Disk>,
    dir: String,
    directory: directory::Directory,
    identity: Identity,
    options: Options,
    /// All segments, oldest first. Never empty; the last one is the active segment.
    segments: Vec<Segment>,
    /// Obsolete segment files that new segments can reuse.
    spares: Vec<spares::Spare>,
    /// Maximum number of spare files. 0 while a downgrade is enabled.
    spares_max: usize,
    sweeps: sweep::Sweeps,
    file: Arc<dyn File>,
    /// Magic number and checksum salt for batches in the active segment.
    stamp: Stamp,
    /// Offset in the active segment at which the last written batch ends.
    written: u64,
    /// Lower bound for the active segment's file length. Zeros or stale bytes fill the space after `written`.
    filled: u64,
    /// Offset at which the stale bytes of a recycled file end, or 0 in a new file.
    stale_end: u64,
    /// Encoded batches that have not been written to the file yet.
    buffer: Vec<u8>,
    /// Size of the batches that are not yet durable, in bytes.
    unsynced_bytes: u64,
    /// Size of the batches that the last sync made durable, in bytes.
    synced_bytes: u64,
    /// Sequence number of the last batch, including buffered ones.
    sequence: u64,
    /// CRC of the last batch, including buffered ones.
    crc: u32,
    /// Sequence number of the last batch known to be durable.
    durable: u64,
    /// Whether a non-empty record has been appended since the last call to `seal`.
    unsealed: bool,
    /// Whether a batch that is not yet durable changes the term or vote.
    holds_vote: bool,
    /// Writes since the last sync that may need read-back verification.
    writes: Vec<read_back::Write>,
    hard_state: HardState,
    life: BootId,
    start: SnapshotMark,
    /// Index up to which this process has durably compacted the log.
    cut: Index,
    /// The value that `cut` takes after the next sync.
    next_cut: Index,
    last_index: Index,
    poisoned: bool,
    /// Set while a running member owns the WAL.
    pub meters: Option<Arc<Meters>>,
}

impl Wal {
    /// Durably records this process's incarnation and boot count. Call it before voting or acknowledging entries.
    pub async fn begin_life(&mut self, life: BootId) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        assert!(life.incarnation != 0, "incarnation must not be 0: {life}");
        let BootId { incarnation, boot } = self.life;
        let is_later = life.incarnation == incarnation && life.boot > boot;
        assert!(
            incarnation == 0 || is_later,
            "{life} is not a later boot of the recorded {}",
            self.life
        );
        let body = RecordRef { life: Some(life), ..RecordRef::default() }.encode();
        self.ensure_capacity(body.len()).await?;
        self.life = life;
        self.unsealed = true;
        self.encode(&body);
        self.sync().await
    }

    /// Appends a batch. It becomes durable when the next [`Wal::sync`] returns.
    ///
    /// Existing entries at or after the batch's first index are overwritten. A snapshot discards all earlier entries.
    pub async fn append(&mut self, batch: &AppendBatch) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        self.check_batch(batch);
        let record = RecordRef {
            hard_state: batch.hard_state,
            restart: batch.snapshot.as_ref(),
            entries: &batch.entries,
            ..RecordRef::default()
        };
        let body = record.encode();
        // Roll before updating any state: a new segment's first batch must repeat the state from before this batch.
        self.ensure_capacity(body.len()).await?;
        if let Some(mark) = &batch.snapshot {
            self.start = mark.clone();
            self.last_index = mark.index;
        }
        if let (Some(first), Some(last)) = (batch.entries.first(), batch.entries.last()) {
            assert!(
                first.index <= self.last_index + 1,
                "appending entry {} would leave a gap after last index {}",
                first.index,
                self.last_index
            );
            if first.index <= self.last_index {
                probe!("wal entries overwritten");
            }
            self.last_index = last.index;
            let active = self.segments.last_mut().expect("the WAL always has an active segment");
            active.highest = active.highest.max(last.index);
        }
        if let Some(hard_state) = batch.hard_state {
            let before = std::mem::replace(&mut self.hard_state, hard_state);
            self.holds_vote |= (before.term, before.vote) != (hard_state.term, hard_state.vote);
        }
        let (commit, last) = (self.hard_state.commit, self.last_index);
        assert!(commit <= last, "commit index {commit} exceeds last index {last}");
        self.unsealed = true;
        self.encode(&body);
        if self.buffer.len() > self.options.buffer_bytes {
            self.write_out().await?;
            probe!("wal buffer written out early");
        }
        Ok(())
    }

    /// Asserts that `batch` is consistent, before the disk gets data that recovery would reject or treat as data loss.
    fn check_batch(&self, batch: &AppendBatch) {
        let HardState { term, commit, .. } = self.hard_state;
        if let Some(new) = batch.hard_state {
            assert!(term <= new.term, "hard state term decreased to {} from {term}", new.term);
            assert!(commit <= new.commit, "commit index decreased to {} from {commit}", new.commit);
        }
        if let Some(mark) = &batch.snapshot {
            assert!(
                commit <= mark.index,
                "snapshot index {} is below commit index {commit}",
                mark.index
            );
            let first = batch.entries.first().map_or(mark.index + 1, |entry| entry.index);
            assert_eq!(first, mark.index + 1, "entries must directly follow the snapshot");
        } else if let Some(first) = batch.entries.first() {
            assert!(
                commit < first.index,
                "entry {} would overwrite entries committed up to {commit}",
                first.index
            );
        }
        for pair in batch.entries.windows(2) {
            assert_eq!(pair[1].index, pair[0].index + 1, "entries in a batch must be consecutive");
        }
    }

    /// Makes every appended batch durable.
    pub async fn sync(&mut self) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        if self.durable == self.sequence {
            return Ok(());
        }
        let synced = if self.buffer.is_empty() {
            self.file.sync_data().await
        } else {
            let len = self.buffer.len();
            let (offset, bytes) = self.take_buffer(self.must_read_back());
            let timer = self.meters.as_ref().map(|meters| meters.wal_write(len));
            let written = || probe!("wal written, not yet synced");
            let done = self.file.write_and_sync(offset, bytes, written).await;
            drop(timer);
            self.written_to_active(done)?
        };
        self.check_synced(synced)?;
        assert!(
            self.buffer.is_empty(),
            "{} bytes are still buffered after a sync",
            self.buffer.len()
        );
        self.read_back().await?;
        self.durable = self.sequence;
        self.cut = self.next_cut;
        self.synced_bytes = std::mem::take(&mut self.unsynced_bytes);
        probe!("wal synced");
        Ok(())
    }

    /// Poisons the WAL if an fsync failed. A retry is unsafe, because the kernel may have marked the pages clean.
    fn check_synced(&mut self, synced: io::Result<()>) -> Result<(), WalError> {
        let Err(source) = synced else { return Ok(()) };
        probe!("wal sync failed");
        if planted!("fsync_error_ignored") {
            return Ok(());
        }
        self.poisoned = true;
        Err(io_error("sync", &self.active_path(), source))
    }
    /// Syncs an empty batch that marks all earlier batches as durable, so that recovery cannot mistake their corruption
    /// for a torn write. Call it when the WAL is idle. Does nothing if nothing was appended since the last seal.
    pub async fn seal(&mut self) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        if !self.unsealed {
            return Ok(());
        }
        self.sync().await?;
        self.encode(&RecordRef::default().encode());
        self.sync().await?;
        self.unsealed = false;
        Ok(())
    }

    /// Returns the options that the WAL was opened with.
    pub fn options(&self) -> Options {
        self.options
    }

    /// Returns the number of batches that are not yet durable.
    pub fn unsynced(&self) -> u64 {
        self.sequence - self.durable
    }

    /// Returns the index of the last appended entry, which may not be durable yet.
    pub fn last_index(&self) -> Index {
        self.last_index
    }

    fn encode(&mut self, body: &[u8]) {
        let header = BatchHeader {
            segment: self.active().number,
            sequence: self.sequence + 1,
            durable_to: self.durable,
            prev_crc: self.crc,
        };
        // The buffer is padded to whole pages when written. Reserve the padding now to avoid a reallocation.
        let len = self.buffer.len();
        self.buffer.reserve(next_page((len + BATCH_HEADER_LEN + body.len()) as u64) as usize - len);
        self.crc = encode_batch(&mut self.buffer, self.stamp, header, body);
        self.sequence += 1;
        self.unsynced_bytes += (BATCH_HEADER_LEN + body.len()) as u64;
    }

    fn active(&self) -> Segment {
        *self.segments.last().expect("the WAL always has an active segment")
    }

    fn active_path(&self) -> String {
        segment_path(&self.dir, self.active().number)
    }

    fn check_not_poisoned(&self) -> Result<(), WalError> {
        if self.poisoned { Err(WalError::Poisoned) } else { Ok(()) }
    }

    /// Like [`Wal::checked`], for a write to the active segment. It builds the segment's path only on error.
    fn written_to_active<T>(&mut self, done: io::Result<T>) -> Result<T, WalError> {
        done.or_else(|error| self.checked("write", &self.active_path(), Err(error)))
    }

    /// Converts an I/O result, and poisons the WAL on error because the on-disk state is then unknown.
    fn checked<T>(
        &mut self,
        action: &'static str,
        path: &str,
        done: io::Result<T>,
    ) -> Result<T, WalError> {
        done.map_err(|source| {
            self.poisoned = true;
            probe!("wal write failed");
            io_error(action, path, source)
        })
    }
}
