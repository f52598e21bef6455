//! Read-only WAL parser that computes what recovery would find, for the simulator and for integrity checks.
//!
//! It works on raw segment bytes, repairs nothing, and can be used while the member is running.

use std::collections::BTreeMap;

use super::layout::{LogEnd, PAGE, SEGMENT_HEADER_LEN, SegmentHeader, next_batch, witness};
use super::record::Record;
use super::segment::segment_path;
use crate::consensus::types::{HardState, Index, Term};
use crate::identity::Identity;

/// An incremental, read-only replay of a WAL. Segments must be supplied in order, and may grow between calls.
#[derive(Debug, Default)]
pub struct Scan {
    /// Header of the segment being read.
    header: Option<SegmentHeader>,
    /// Number of the segment being read, and the offset reached in it.
    at: Option<(u64, usize)>,
    /// Sequence number and CRC of the last batch read.
    last: Option<(u64, u32)>,
    /// Sequence number of the last batch with data that must survive a restart: hard state, entries or a snapshot.
    last_essential: u64,
    /// The `durable_to` field of the last batch read.
    durable_to: u64,
    /// Sequence number of the first batch that wrongly marks another batch in the same disk write as durable.
    premature: Option<u64>,
    hard_state: HardState,
    start: Index,
    entries: BTreeMap<Index, (Term, u32)>,
}

impl Scan {
    /// Continues reading segment `number`, given its full contents. Trailing bytes that do not form the next batch,
    /// such as a torn write, are examined again on the next call.
    pub fn read(&mut self, number: u64, bytes: &[u8]) {
        if self.at.is_none_or(|(segment, _)| segment != number) {
            let Ok(header) = SegmentHeader::decode(bytes) else { return };
            if header.segment != number {
                // The disk lost the write of this recycled file's new header.
                return;
            }
            self.header = Some(header);
            self.last.get_or_insert((header.first_sequence.saturating_sub(1), header.prev_crc));
            self.at = Some((number, SEGMENT_HEADER_LEN));
        }
        let (Some((_, mut at)), Some(header)) = (self.at, self.header) else { return };
        while let Some((sequence, crc)) = self.last
            && let end = (LogEnd { segment: number, sequence, crc })
            && let Some((start, batch)) = next_batch(bytes, at, header.stamp(), end)
        {
            // Every write starts on a page boundary or with a segment header, so any other batch is mid-write.
            let shares_write = start != SEGMENT_HEADER_LEN && !start.is_multiple_of(PAGE);
            if shares_write && batch.header.durable_to >= sequence {
                self.premature.get_or_insert(batch.header.sequence);
            }
            at = start + batch.len();
            self.last = Some((batch.header.sequence, batch.crc));
            self.durable_to = batch.header.durable_to;
            let Ok(record) = postcard::from_bytes::<Record>(batch.body) else { break };
            if self.must_survive_restart(&record) {
                self.last_essential = batch.header.sequence;
            }
            self.add(&record);
        }
        self.at = Some((number, at));
    }

    /// Returns whether the last segment, `number`, is provably corrupt: a batch beyond the point where reading stopped
    /// records the unreadable batch as durable. A power loss cannot cause that.
    pub fn is_damaged(&self, number: u64, bytes: &[u8]) -> bool {
        let (Some((segment, at)), Some(header), Some((sequence, crc))) =
            (self.at, self.header, self.last)
        else {
            return false;
        };
        let rest = bytes.get(at..).filter(|_| segment == number).unwrap_or_default();
        witness(rest, header.stamp(), LogEnd { segment, sequence, crc }).is_some()
    }

    /// Returns whether `record` has data that must survive a restart. A compaction record does not count, because the
    /// state machine's durable state covers the compacted entries.
    fn must_survive_restart(&self, record: &Record) -> bool {
        let is_new = |state: HardState| state != self.hard_state;
        record.hard_state.is_some_and(is_new)
            || record.restart.is_some()
            || !record.entries.is_empty()
    }

    /// Returns whether a later batch records all hard state, entries and snapshots as durable, so that their corruption
    /// cannot be mistaken for a torn write. [`Wal::seal`](super::Wal::seal) establishes this for an idle WAL.
    pub fn is_sealed(&self) -> bool {
        self.durable_to >= self.last_essential
    }

    /// Returns the sequence number of the first batch whose `durable_to` covers a batch of the same write, if any. That
    /// is a bug: a power loss could tear the write, and recovery would mistake the tear for corruption.
    pub fn premature(&self) -> Option<u64> {
        self.premature
    }

    fn add(&mut self, record: &Record) {
        if let Some(mark) = &record.restart {
            self.entries.clear();
            self.start = mark.index;
        }
        if let Some(mark) = &record.start {
            self.start = mark.index;
        }
        if let Some(hard_state) = record.hard_state {
            self.hard_state = hard_state;
        }
        if let Some(first) = record.entries.first()
            && self.entries.last_key_value().is_some_and(|(last, _)| *last >= first.index)
        {
            self.entries.split_off(&first.index);
        }
        for entry in &record.entries {
            self.entries.insert(entry.index, (entry.term, entry.payload.crc()));
        }
    }

    /// Returns the number of the segment being read.
    pub fn segment(&self) -> Option<u64> {
        self.at.map(|(segment, _)| segment)
    }

    /// Returns the end offset of the last valid batch in [`Scan::segment`].
    pub fn end(&self) -> Option<usize> {
        self.at.map(|(_, at)| at)
    }

    /// Returns the end offset of the last batch in [`Scan::segment`], if it is recycled and stale bytes may follow.
    pub fn recycled_end(&self) -> Option<usize> {
        self.at.filter(|_| self.header.is_some_and(|header| header.is_recycled)).map(|(_, at)| at)
    }

    /// Returns the index up to which the log is compacted. The state machine's durable state covers those entries.
    pub fn start(&self) -> Index {
        self.start
    }

    /// Returns the last hard state read: term, vote and commit index.
    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// Returns the index of the last entry, or [`Scan::start`] if there is no entry after it.
    pub fn last(&self) -> Index {
        self.entries.last_key_value().map_or(self.start, |(index, _)| self.start.max(*index))
    }

    /// Returns the digest of the entries after [`Scan::start`], like [`Recovered::digest`](super::Recovered::digest).
    pub fn digest(&self) -> u32 {
        let after = self.entries.range(self.start + 1..);
        digest(after.map(|(index, (term, crc))| (*index, *term, *crc)))
    }

    /// Returns the term and payload CRC of the entry at `index`.
    pub fn entry(&self, index: Index) -> Option<(Term, u32)> {
        self.entries.get(&index).copied()
    }
}

/// Verifies a closed segment, given its path and contents. Returns the offset of the first corruption, if any.
pub fn damage_in(path: &str, bytes: &[u8], identity: Identity) -> Option<usize> {
    let Ok(header) = SegmentHeader::decode(bytes) else { return Some(0) };
    if !path.ends_with(&segment_path("", header.segment)) {
        // The header is an older segment's: the disk lost every write to this recycled file.
        return Some(0);
    }
    let stamp = SegmentHeader { identity, ..header }.stamp();
    let (segment, sequence) = (header.segment, header.first_sequence.saturating_sub(1));
    let mut end = LogEnd { segment, sequence, crc: header.prev_crc };
    let mut at = SEGMENT_HEADER_LEN;
    while let Some((start, batch)) = next_batch(bytes, at, stamp, end) {
        at = start + batch.len();
        end = LogEnd { sequence: batch.header.sequence, crc: batch.crc, ..end };
    }
    bytes[at..].iter().any(|byte| *byte != 0).then_some(at)
}

/// Returns a CRC32C over the index, term and payload CRC of every entry.
pub(super) fn digest(entries: impl Iterator<Item = (Index, Term, u32)>) -> u32 {
    entries.fold(0, |digest, (index, term, crc)| {
        let digest = crc32c::crc32c_append(digest, &index.to_le_bytes());
        let digest = crc32c::crc32c_append(digest, &term.to_le_bytes());
        crc32c::crc32c_append(digest, &crc.to_le_bytes())
    })
}
