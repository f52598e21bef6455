//! WAL recovery at startup: replays the segments, truncates a torn tail, and rejects corruption.

use std::sync::Arc;

use bytes::Bytes;

use super::error::{Damage, WalError, io_error};
use super::layout::{
    HeaderFault, LogEnd, RECYCLED_VERSION, SEGMENT_HEADER_LEN, SegmentHeader, Stamp, VERSION,
    decode_batch, fill_page, next_batch, torn_len, witness,
};
use super::record::Content;
use super::rot::rotten_batch;
use super::scan::digest;
use super::segment::{Segment, segment_path};
use crate::consensus::types::{Entry, HardState, Index, SnapshotMark};
use crate::identity::{BootId, Identity};
use crate::platform::{Disk, File, Open};
use crate::{planted, probe};

/// The contents of the WAL recovered at startup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The last hard state.
    pub hard_state: HardState,
    /// Start of the log: the last entry that was compacted or covered by a snapshot.
    pub snapshot: SnapshotMark,
    /// The consecutive entries after `snapshot`, excluding overwritten ones.
    pub entries: Vec<Entry>,
    /// Incarnation and boot count of the last process that used the WAL, or zeros if there was none.
    pub life: BootId,
    /// Size of the torn tail that recovery truncated, in bytes.
    pub torn_bytes: u64,
}

impl Recovered {
    /// Returns whether no process has ever used this WAL, so it holds no votes or acknowledged entries. A fresh WAL
    /// next to a non-empty state machine means that the original WAL was lost.
    pub fn is_fresh(&self) -> bool {
        self.life.incarnation == 0
    }

    /// Returns the last index of the recovered log.
    pub fn last_index(&self) -> Index {
        self.entries.last().map_or(self.snapshot.index, |entry| entry.index)
    }

    /// Returns a CRC32C over the index, term and payload CRC of every entry.
    pub fn digest(&self) -> u32 {
        digest(self.entries.iter().map(|entry| (entry.index, entry.term, entry.payload.crc())))
    }
}

/// Result of reading all segments: the end position of the log and its replayed contents.
pub(super) struct End {
    pub(super) segments: Vec<Segment>,
    /// The file of the last segment, or `None` if there is no segment.
    pub(super) file: Option<Arc<dyn File>>,
    /// Offset in the last segment at which the last batch ends.
    pub(super) at: u64,
    /// Magic number and checksum salt for batches in the last segment.
    pub(super) stamp: Stamp,
    pub(super) sequence: u64,
    pub(super) crc: u32,
    pub(super) content: Content,
    pub(super) torn_bytes: u64,
}

/// Reads and verifies the segments `numbers` (in ascending order) in `dir`, and truncates a torn tail.
pub(super) async fn read(
    disk: &dyn Disk,
    dir: &str,
    identity: Identity,
    numbers: &[u64],
    rejects_rot: bool,
) -> Result<End, WalError> {
    let mut reader = Reader {
        rejects_rot,
        disk,
        dir,
        identity,
        end: End {
            segments: Vec::new(),
            file: None,
            at: 0,
            stamp: Stamp::plain(identity),
            sequence: 0,
            crc: 0,
            content: Content::default(),
            torn_bytes: 0,
        },
    };
    for (at, &number) in numbers.iter().enumerate() {
        if at > 0 && number != numbers[at - 1] + 1 {
            probe!("wal segment missing");
            let missing = numbers[at - 1] + 1;
            return Err(reader.corrupt(missing, 0, Damage::SegmentMissing));
        }
        reader.segment(number, at == 0, at + 1 == numbers.len()).await?;
    }
    Ok(reader.end)
}

/// File name suffix of the temporary copy with which recovery replaces the last segment.
pub(super) const COPY_SUFFIX: &str = ".new";

struct Reader<'a> {
    disk: &'a dyn Disk,
    dir: &'a str,
    identity: Identity,
    rejects_rot: bool,
    end: End,
}

impl Reader<'_> {
    /// Opens an existing file and returns it with its length.
    async fn open(&self, path: &str) -> Result<(Arc<dyn File>, u64), WalError> {
        let file = self
            .disk
            .open(path, Open::Existing)
            .await
            .map_err(|source| io_error("open", path, source))?;
        let len = file.len().await.map_err(|source| io_error("stat", path, source))?;
        Ok((file, len))
    }

    async fn segment(&mut self, number: u64, first: bool, last: bool) -> Result<(), WalError> {
        let path = segment_path(self.dir, number);
        let (file, len) = self.open(&path).await?;
        let bytes = file
            .read_at(0, len as usize)
            .await
            .map_err(|source| io_error("read", &path, source))?;
        let header = match SegmentHeader::decode(&bytes) {
            Ok(header) => header,
            Err(HeaderFault::Version(found)) => {
                let (expected, newest) = (VERSION, RECYCLED_VERSION);
                return Err(WalError::WrongVersion { path, found, expected, newest });
            }
            Err(HeaderFault::Unreadable) if last => {
                return self.torn_creation(number, &bytes).await;
            }
            Err(HeaderFault::Unreadable) => {
                probe!("wal segment header damaged");
                return Err(self.corrupt(number, 0, Damage::SegmentHeader));
            }
        };
        if header.identity != self.identity {
            let expected = self.identity;
            return Err(WalError::WrongIdentity { path, found: header.identity, expected });
        }
        if header.segment != number {
            return Err(self.corrupt(number, 0, Damage::SegmentNumber { found: header.segment }));
        }
        if first {
            self.end.sequence = header.first_sequence.saturating_sub(1);
            self.end.crc = header.prev_crc;
        } else if header.first_sequence != self.end.sequence + 1 || header.prev_crc != self.end.crc
        {
            probe!("wal segments not contiguous");
            let damage =
                Damage::SegmentChain { wants: header.first_sequence, ends: self.end.sequence };
            return Err(self.corrupt(number, 0, damage));
        }
        self.batches(&header, &bytes, last).await
    }

    /// Replays the batches of a segment whose header is valid.
    async fn batches(
        &mut self,
        header: &SegmentHeader,
        bytes: &[u8],
        last: bool,
    ) -> Result<(), WalError> {
        let (number, stamp) = (header.segment, header.stamp());
        self.end.stamp = stamp;
        self.end.content.begin_segment();
        let mut at = SEGMENT_HEADER_LEN;
        while let Some((start, batch)) = next_batch(bytes, at, stamp, self.log_end(number)) {
            let sequence = batch.header.sequence;
            self.end
                .content
                .add(sequence, batch.body)
                .map_err(|damage| self.corrupt(number, start as u64, damage))?;
            (self.end.sequence, self.end.crc) = (sequence, batch.crc);
            at = start + batch.len();
        }
        let highest = self.end.content.highest();
        self.end.segments.push(Segment { number, highest, is_recycled: header.is_recycled });
        self.end.at = at as u64;
        if last {
            self.reject_proven_corruption(number, &bytes[at..], at)?;
            let end = self.log_end(number);
            if self.rejects_rot
                && let Some(offset) = rotten_batch(bytes, at, header, end)
            {
                let damage = Damage::LastBatch { sequence: end.sequence + 1 };
                return Err(self.corrupt(number, offset as u64, damage));
            }
            self.end.torn_bytes = torn_len(&bytes[at..], header) as u64;
            return self.rewrite_last_segment(number, &bytes[..at]).await;
        }
        if bytes[at..].iter().any(|byte| *byte != 0) {
            // This cannot be a torn write: a segment is fully synced, with stale bytes zeroed, before the next exists.
            probe!("wal older segment damaged");
            let damage = Damage::BatchBeforeSegment { sequence: self.end.sequence + 1 };
            return Err(self.corrupt(number, at as u64, damage));
        }
        Ok(())
    }

    /// Returns the end of the log read so far, which the next batch in `segment` must chain to.
    fn log_end(&self, segment: u64) -> LogEnd {
        LogEnd { segment, sequence: self.end.sequence, crc: self.end.crc }
    }

    /// Fails if `rest`, the bytes after the last valid batch, has a batch that records the invalid one as durable.
    fn reject_proven_corruption(
        &self,
        number: u64,
        rest: &[u8],
        at: usize,
    ) -> Result<(), WalError> {
        // Planted bug: treats corruption in the middle of the log as a torn tail.
        if planted!("corruption_taken_for_torn_tail") {
            return Ok(());
        }
        let Some(witness) = witness(rest, self.end.stamp, self.log_end(number)) else {
            return Ok(());
        };
        probe!("wal corruption proven");
        let damage = Damage::Batch { sequence: self.end.sequence + 1, witness: witness.sequence };
        let zeros = rest.iter().take_while(|byte| **byte == 0).count();
        Err(self.corrupt(number, (at + zeros) as u64, damage))
    }

    /// Replaces the last segment with a synced copy of its valid prefix `kept`. This drops the torn tail, and makes
    /// data durable that may have been only in the page cache.
    async fn rewrite_last_segment(&mut self, number: u64, kept: &[u8]) -> Result<(), WalError> {
        let len = kept.len();
        assert!(
            len >= SEGMENT_HEADER_LEN,
            "valid prefix of segment {number} is only {len} bytes, shorter than its header"
        );
        if self.end.torn_bytes > 0 {
            probe!("wal torn tail cut");
        }
        let path = segment_path(self.dir, number);
        let copy = format!("{path}{COPY_SUFFIX}");
        let file = self
            .disk
            .open(&copy, Open::Truncate)
            .await
            .map_err(|source| io_error("create", &copy, source))?;
        let mut bytes = kept.to_vec();
        fill_page(&mut bytes);
        file.write_at(0, Bytes::from(bytes))
            .await
            .map_err(|source| io_error("write", &copy, source))?;
        sync_copy(&*file, &copy).await?;
        self.disk.rename(&copy, &path).await.map_err(|source| io_error("rename", &copy, source))?;
        self.disk.sync_dir(self.dir).await.map_err(|source| io_error("sync", self.dir, source))?;
        self.end.file = Some(file);
        Ok(())
    }

    /// Handles an invalid header in the last segment. Deletes the segment as torn by a crash during its creation,
    /// unless one of its batches proves that the header had been durable.
    async fn torn_creation(&mut self, number: u64, bytes: &[u8]) -> Result<(), WalError> {
        if self.end.segments.is_empty() && number > 1 {
            // Earlier segments are deleted only after a later one is durable, so this header had been synced.
            return Err(self.corrupt(number, 0, Damage::SegmentHeader));
        }
        let stamps = [Stamp::plain(self.identity), Stamp::recycled(self.identity, self.end.crc)];
        for offset in 0..bytes.len() {
            let batch = stamps.iter().find_map(|stamp| decode_batch(&bytes[offset..], *stamp));
            let Some(batch) = batch else { continue };
            let header = batch.header;
            // The first batch's `durable_to` covers only the previous segment. A higher value covers this header too.
            if header.segment == number && header.durable_to > self.end.sequence {
                probe!("wal corruption proven");
                return Err(self.corrupt(number, 0, Damage::SegmentHeader));
            }
        }
        probe!("wal torn segment removed");
        let path = segment_path(self.dir, number);
        self.end.torn_bytes = bytes.len() as u64;
        self.disk.remove(&path).await.map_err(|source| io_error("remove", &path, source))?;
        self.disk.sync_dir(self.dir).await.map_err(|source| io_error("sync", self.dir, source))?;
        let Some(before) = self.end.segments.last() else { return Ok(()) };
        let path = segment_path(self.dir, before.number);
        let (file, _) = self.open(&path).await?;
        self.end.file = Some(file);
        Ok(())
    }

    fn corrupt(&self, number: u64, offset: u64, damage: Damage) -> WalError {
        WalError::Corrupt { path: segment_path(self.dir, number), offset, damage }
    }
}
/// Syncs the copy of the last segment, which must be durable before it is renamed over the original.
async fn sync_copy(file: &dyn File, path: &str) -> Result<(), WalError> {
    if planted!("recovery_copy_not_synced") {
        return Ok(());
    }
    file.sync_data().await.map_err(|source| io_error("sync", path, source))
}
