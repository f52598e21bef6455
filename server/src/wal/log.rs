//! The open log: append, sync, seal.

mod directory;
mod open;
mod pages;
mod read_back;
mod segments;
mod spares;
mod sweep;

use std::io;
use std::sync::Arc;

pub use self::sweep::{Sweep, Swept};
use super::error::{WalError, io_error};
use super::layout::{BATCH_HEADER_LEN, BatchHeader, Stamp, encode_batch, next_page};
use super::record::RecordRef;
use super::segment::{Segment, segment_path};
use crate::consensus::types::{AppendBatch, HardState, Index, SnapshotMark};
use crate::identity::{Identity, Life};
use crate::platform::{Disk, File};
use crate::{planted, probe};

/// How the log is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// A segment is closed before it grows beyond this many bytes; it holds at least one batch.
    pub segment_bytes: u64,
    /// Entries that wait together are written as one batch of up to so many bytes.
    pub batch_bytes: usize,
    /// Appended this much without a sync: written out, so that memory stays bounded.
    pub buffer_bytes: usize,
    /// Whether every sync is read back from the medium. One with a new term or vote always is.
    pub reads_back: bool,
    /// So many segments that were cut off are kept, and new ones are written over them.
    pub spare_segments: usize,
}

impl Default for Options {
    /// 16 MiB: room for 4,096 syncs; recovery reads one segment into memory at a time.
    fn default() -> Options {
        Options {
            segment_bytes: 16 << 20,
            batch_bytes: 512 << 10,
            buffer_bytes: 1 << 20,
            reads_back: false,
            spare_segments: 8,
        }
    }
}

/// The open log. One owner writes; see the room's page for the rules.
pub struct Wal {
    disk: Arc<dyn Disk>,
    dir: String,
    directory: directory::Directory,
    identity: Identity,
    options: Options,
    /// Ascending and never empty; the last one is written to.
    segments: Vec<Segment>,
    /// Files for the next segments.
    spares: Vec<spares::Spare>,
    /// So many spares are kept; none while a downgrade is enabled.
    spares_max: usize,
    sweeps: sweep::Sweeps,
    file: Arc<dyn File>,
    /// Of the last segment.
    stamp: Stamp,
    /// Where the last segment's last batch on disk ends.
    written: u64,
    /// The file is at least so long: zeros or old bytes follow the last batch.
    filled: u64,
    /// Old bytes may lie before this offset; 0 in a new file.
    old_end: u64,
    /// Batches that come after it.
    buffer: Vec<u8>,
    /// Bytes of the batches that are not durable yet.
    unsynced_bytes: u64,
    /// Bytes of the batches of the last sync.
    synced_bytes: u64,
    /// Sequence of the last batch, buffered ones included.
    sequence: u64,
    /// Its CRC.
    crc: u32,
    /// Sequence of the last batch known to be durable.
    durable: u64,
    /// Whether a batch that says something was written since the last seal.
    unsealed: bool,
    /// Whether a batch that is not durable yet has a new term or vote.
    holds_vote: bool,
    /// The writes since the last sync that may have to be read back.
    writes: Vec<read_back::Write>,
    hard_state: HardState,
    life: Life,
    start: SnapshotMark,
    /// Durably cut after this entry, by this process.
    cut: Index,
    /// What `cut` is after the next sync.
    next_cut: Index,
    last_index: Index,
    poisoned: bool,
}

impl Wal {
    /// Notes that a process begins to use the log, durably, before it promises anything.
    pub async fn begin_life(&mut self, life: Life) -> Result<(), WalError> {
        self.refuse_poisoned()?;
        assert!(life.incarnation != 0, "{life} is of no disk");
        let Life { incarnation, boot } = self.life;
        let is_later = life.incarnation == incarnation && life.boot > boot;
        assert!(incarnation == 0 || is_later, "{life} begins after {}", self.life);
        let body = RecordRef { life: Some(life), ..RecordRef::default() }.encode();
        self.make_room(body.len()).await?;
        self.life = life;
        self.unsealed = true;
        self.encode(&body);
        self.sync().await
    }

    /// Adds a batch; durable once [`Wal::sync`] returns.
    ///
    /// The first entry may overwrite the log from its index on; an installed snapshot ends it.
    pub async fn append(&mut self, batch: &AppendBatch) -> Result<(), WalError> {
        self.refuse_poisoned()?;
        self.check_batch(batch);
        let record = RecordRef {
            hard_state: batch.hard_state,
            restart: batch.snapshot.as_ref(),
            entries: &batch.entries,
            ..RecordRef::default()
        };
        let body = record.encode();
        // First: the head of a new segment repeats the state before this batch.
        self.make_room(body.len()).await?;
        if let Some(mark) = &batch.snapshot {
            self.start = mark.clone();
            self.last_index = mark.index;
        }
        if let (Some(first), Some(last)) = (batch.entries.first(), batch.entries.last()) {
            assert!(
                first.index <= self.last_index + 1,
                "entry {} does not join the log, which ends at {}",
                first.index,
                self.last_index
            );
            if first.index <= self.last_index {
                probe!("wal entries overwritten");
            }
            self.last_index = last.index;
            let active = self.segments.last_mut().expect("there is a segment to write to");
            active.highest = active.highest.max(last.index);
        }
        if let Some(hard_state) = batch.hard_state {
            let before = std::mem::replace(&mut self.hard_state, hard_state);
            self.holds_vote |= (before.term, before.vote) != (hard_state.term, hard_state.vote);
        }
        let (commit, last) = (self.hard_state.commit, self.last_index);
        assert!(commit <= last, "commit index {commit} in a log that ends at {last}");
        self.unsealed = true;
        self.encode(&body);
        if self.buffer.len() > self.options.buffer_bytes {
            self.write_out().await?;
            probe!("wal buffer written out early");
        }
        Ok(())
    }

    /// Asserts what recovery would refuse, or take for a lost promise, before it is on the disk.
    fn check_batch(&self, batch: &AppendBatch) {
        let HardState { term, commit, .. } = self.hard_state;
        if let Some(new) = batch.hard_state {
            assert!(term <= new.term, "hard state of term {} after term {term}", new.term);
            assert!(commit <= new.commit, "commit index {} after {commit}", new.commit);
        }
        if let Some(mark) = &batch.snapshot {
            assert!(commit <= mark.index, "snapshot at {} in a log of commit {commit}", mark.index);
            let first = batch.entries.first().map_or(mark.index + 1, |entry| entry.index);
            assert_eq!(first, mark.index + 1, "the first entry after a snapshot");
        } else if let Some(first) = batch.entries.first() {
            assert!(commit < first.index, "entry {} overwrites commit {commit}", first.index);
        }
        for pair in batch.entries.windows(2) {
            assert_eq!(pair[1].index, pair[0].index + 1, "an entry follows another in a batch");
        }
    }

    /// Makes every appended batch durable.
    pub async fn sync(&mut self) -> Result<(), WalError> {
        self.refuse_poisoned()?;
        if self.durable == self.sequence {
            return Ok(());
        }
        let synced = if self.buffer.is_empty() {
            self.file.sync_data().await
        } else {
            let (offset, bytes) = self.take_buffer(self.must_read_back());
            let written = || probe!("wal written, not yet synced");
            let done = self.file.write_and_sync(offset, bytes, written).await;
            self.written_to_active(done)?
        };
        if let Err(source) = synced {
            probe!("wal sync failed");
            if !planted!("C15") {
                self.poisoned = true;
                return Err(io_error("sync", &self.active_path(), source));
            }
        }
        assert!(self.buffer.is_empty(), "{} bytes not written are synced", self.buffer.len());
        self.read_back().await?;
        self.durable = self.sequence;
        self.cut = self.next_cut;
        self.synced_bytes = std::mem::take(&mut self.unsynced_bytes);
        probe!("wal synced");
        Ok(())
    }

    /// Records that all before is durable, so that damage to it can never pass for a torn tail.
    /// For an idle log; does nothing when nothing was appended since the last seal.
    pub async fn seal(&mut self) -> Result<(), WalError> {
        self.refuse_poisoned()?;
        if !self.unsealed {
            return Ok(());
        }
        self.sync().await?;
        self.encode(&RecordRef::default().encode());
        self.sync().await?;
        self.unsealed = false;
        Ok(())
    }

    /// How the log is kept.
    pub fn options(&self) -> Options {
        self.options
    }

    /// How many batches at the end are not durable yet.
    pub fn unsynced(&self) -> u64 {
        self.sequence - self.durable
    }

    /// Index of the last entry appended (not necessarily durable yet).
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
        // What is gathered goes to the disk in whole pages.
        let len = self.buffer.len();
        self.buffer.reserve(next_page((len + BATCH_HEADER_LEN + body.len()) as u64) as usize - len);
        self.crc = encode_batch(&mut self.buffer, self.stamp, header, body);
        self.sequence += 1;
        self.unsynced_bytes += (BATCH_HEADER_LEN + body.len()) as u64;
    }

    fn active(&self) -> Segment {
        *self.segments.last().expect("there is a segment to write to")
    }

    fn active_path(&self) -> String {
        segment_path(&self.dir, self.active().number)
    }

    fn refuse_poisoned(&self) -> Result<(), WalError> {
        if self.poisoned { Err(WalError::Poisoned) } else { Ok(()) }
    }

    /// [`Wal::checked`] for a write to the last segment, whose path is needed only for an error.
    fn written_to_active<T>(&mut self, done: io::Result<T>) -> Result<T, WalError> {
        done.or_else(|error| self.checked("write", &self.active_path(), Err(error)))
    }

    /// After an error nobody knows what the disk holds: no further use.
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
