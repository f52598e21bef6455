//! Cuts the log, and begins a segment when the last one is full or nearly so.

use super::Wal;
use crate::consensus::types::SnapshotMark;
use crate::platform::Open;
use crate::wal::error::WalError;
use crate::wal::layout::{BATCH_HEADER_LEN, SegmentHeader, next_page};
use crate::wal::record::RecordRef;
use crate::wal::segment::{Segment, segment_path};
use crate::{planted, probe};

/// A roll ahead leaves at most this part of a segment unused.
const UNUSED: u64 = 8;

impl Wal {
    /// Lets the log begin after `mark`, which the state machine's durable state must cover. The cut counts from the next
    /// [`Wal::sync`] on. What it leaves over goes with [`Wal::sweep`].
    pub async fn cut(&mut self, mark: &SnapshotMark) -> Result<(), WalError> {
        self.refuse_poisoned()?;
        if mark.index <= self.start.index {
            return Ok(());
        }
        assert!(
            mark.index <= self.last_index,
            "cut at {}, but the log ends at {}",
            mark.index,
            self.last_index
        );
        let body = RecordRef { start: Some(mark), ..RecordRef::default() }.encode();
        self.make_room(body.len()).await?;
        self.start = mark.clone();
        self.unsealed = true;
        self.encode(&body);
        self.next_cut = mark.index + u64::from(planted!("M08"));
        Ok(())
    }

    /// Begins a new segment if this one has no room for two more syncs like the last. The caller has time for that now,
    /// and the next append may have none.
    pub async fn roll_ahead(&mut self) -> Result<(), WalError> {
        self.refuse_poisoned()?;
        let size = self.options.segment_bytes;
        let rest = size.saturating_sub(next_page(self.written));
        if rest < (2 * next_page(self.synced_bytes)).min(size / UNUSED) {
            self.roll().await?;
        }
        Ok(())
    }

    /// Begins a new segment when this one has no room for a body of `len` bytes.
    pub(super) async fn make_room(&mut self, len: usize) -> Result<(), WalError> {
        let grown = next_page(self.written) + (self.buffer.len() + BATCH_HEADER_LEN + len) as u64;
        if grown > self.options.segment_bytes {
            self.roll().await?;
        }
        Ok(())
    }

    pub(super) async fn roll(&mut self) -> Result<(), WalError> {
        self.sync().await?;
        self.clear_old_bytes().await?;
        let number = self.active().number + 1;
        self.begin_segment(number).await?;
        self.sweeps.behind += 1;
        probe!("wal segment rolled");
        Ok(())
    }

    /// Creates a segment and makes its head durable. Everything before it is durable already.
    ///
    /// A spare gets the segment's name only when its head is durable: no crash shows an old header under a new name.
    pub(super) async fn begin_segment(&mut self, number: u64) -> Result<(), WalError> {
        let last = self.segments.last().map_or(0, |segment| segment.number);
        assert_eq!(number, last + 1, "a segment follows segment {last}");
        assert_eq!(self.durable, self.sequence, "batches durable and written before a segment");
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
        (self.written, self.filled, self.old_end) = (0, len, len);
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
        if planted!("M09") {
            return Ok(());
        }
        let done = self.directory.sync().await;
        self.checked("sync", &path, done)
    }
}
