//! WAL compaction, and rolling over to a new segment when the active one is full or nearly full.

use super::Wal;
use crate::consensus::types::SnapshotMark;
use crate::platform::Open;
use crate::wal::error::WalError;
use crate::wal::layout::{BATCH_HEADER_LEN, SegmentHeader, next_page};
use crate::wal::record::RecordRef;
use crate::wal::segment::{Segment, segment_path};
use crate::{planted, probe};

/// Starting the next segment early may leave unused at most the segment size divided by this number.
const UNUSED_DIVISOR: u64 = 8;

impl Wal {
    /// Compacts the log up to and including `mark`, which the state machine's durable state must cover.
    ///
    /// The compaction takes effect with the next [`Wal::sync`]. [`Wal::sweep`] then removes the obsolete segments.
    pub async fn cut(&mut self, mark: &SnapshotMark) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        if mark.index <= self.start.index {
            return Ok(());
        }
        assert!(
            mark.index <= self.last_index,
            "cannot compact up to index {}: the log ends at {}",
            mark.index,
            self.last_index
        );
        let body = RecordRef { start: Some(mark), ..RecordRef::default() }.encode();
        self.ensure_capacity(body.len()).await?;
        self.start = mark.clone();
        self.unsealed = true;
        self.encode(&body);
        self.next_cut = mark.index;
        // Planted bug: also discards the first entry that must be kept.
        if planted!("truncation_off_by_one") {
            self.next_cut += 1;
        }
        Ok(())
    }

    /// Starts a new segment early if the active one cannot fit two more syncs the size of the last one. Call it when
    /// the writer is idle, so that a later append does not have to wait for the roll.
    pub(crate) async fn roll_ahead(&mut self) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        let size = self.options.segment_bytes;
        let rest = size.saturating_sub(next_page(self.written));
        if rest < (2 * next_page(self.synced_bytes)).min(size / UNUSED_DIVISOR) {
            self.roll().await?;
        }
        Ok(())
    }

    /// Starts a new segment if the active one cannot fit a batch body of `len` bytes.
    pub(super) async fn ensure_capacity(&mut self, len: usize) -> Result<(), WalError> {
        let grown = next_page(self.written) + (self.buffer.len() + BATCH_HEADER_LEN + len) as u64;
        if grown > self.options.segment_bytes {
            self.roll().await?;
        }
        Ok(())
    }

    pub(super) async fn roll(&mut self) -> Result<(), WalError> {
        self.sync().await?;
        self.zero_stale_bytes().await?;
        let number = self.active().number + 1;
        self.begin_segment(number).await?;
        self.sweeps.behind += 1;
        probe!("wal segment rolled");
        Ok(())
    }

    /// Creates segment `number` and syncs its header and first batch. All earlier batches must already be durable.
    ///
    /// A spare file is renamed only after its new header is durable, so a crash never leaves an old header under the
    /// new name.
    pub(super) async fn begin_segment(&mut self, number: u64) -> Result<(), WalError> {
        let last = self.segments.last().map_or(0, |segment| segment.number);
        assert_eq!(number, last + 1, "the new segment must directly follow segment {last}");
        assert_eq!(self.durable, self.sequence, "all batches must be durable before a new segment");
        let path = segment_path(&self.dir, number);
        let spare = self.spares.pop();
        self.file = if let Some(spare) = &spare {
            let file = self.disk.open(&spare.path, Open::Existing).await;
            self.checked("open", &spare.path, file)?
        } else {
            let file = self.disk.open(&path, Open::Truncate).await;
            self.checked("create", &path, file)?
        };
        let header = SegmentHeader {
            identity: self.identity,
            segment: number,
            first_index: self.last_index + 1,
            first_sequence: self.sequence + 1,
            prev_crc: self.crc,
            is_recycled: spare.is_some(),
        };
        let len = spare.as_ref().map_or(0, |spare| spare.len);
        (self.written, self.filled, self.stale_end) = (0, len, len);
        self.stamp = header.stamp();
        self.buffer = header.encode();
        self.segments.push(Segment { number, highest: 0, is_recycled: header.is_recycled });
        let head = RecordRef {
            hard_state: Some(self.hard_state),
            start: Some(&self.start),
            life: (self.life.incarnation != 0).then_some(self.life),
            ..RecordRef::default()
        };
        self.encode(&head.encode());
        self.sync().await?;
        if let Some(spare) = spare {
            let done = self.disk.rename(&spare.path, &path).await;
            self.checked("rename", &spare.path, done)?;
            probe!("wal segment recycled");
        }
        // Planted bug: skips the directory fsync.
        if planted!("segment_name_not_synced") {
            return Ok(());
        }
        let done = self.directory.sync().await;
        self.checked("sync", &path, done)
    }
}
