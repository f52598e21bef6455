//! Reads a log's bytes without opening it: what would a restart find? For whoever watches a disk
//! from outside; nothing is repaired, and nobody has to be stopped.

use std::collections::BTreeMap;

use super::layout::{LogEnd, PAGE, SEGMENT_HEADER_LEN, SegmentHeader, next_batch, witness};
use super::record::Record;
use super::segment::segment_path;
use crate::consensus::types::{HardState, Index, Term};
use crate::identity::Identity;

/// What the bytes of a log say so far; segments are given in order and may grow.
#[derive(Debug, Default)]
pub struct Scan {
    /// Of the segment being read.
    header: Option<SegmentHeader>,
    /// The segment being read, and how far.
    at: Option<(u64, usize)>,
    /// The last batch: its sequence and CRC.
    last: Option<(u64, u32)>,
    /// The last batch that says something which a restart must know.
    told: u64,
    /// Up to here the last batch knew the log to be durable.
    durable_to: u64,
    /// The first batch that calls a batch of its own write durable.
    premature: Option<u64>,
    hard_state: HardState,
    start: Index,
    entries: BTreeMap<Index, (Term, u32)>,
}

impl Scan {
    /// Reads on in segment `number`, all of whose bytes are given. Bytes that do not continue the
    /// log, the torn tail of a write, are left for the next time.
    pub fn read(&mut self, number: u64, bytes: &[u8]) {
        if self.at.is_none_or(|(segment, _)| segment != number) {
            let Ok(header) = SegmentHeader::decode(bytes) else { return };
            if header.segment != number {
                // The disk has not kept the header that was written over an old one.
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
            // Every write begins on a page of its own, or with the header of a segment.
            let shares_write = start != SEGMENT_HEADER_LEN && !start.is_multiple_of(PAGE);
            if shares_write && batch.header.durable_to >= sequence {
                self.premature.get_or_insert(batch.header.sequence);
            }
            at = start + batch.len();
            self.last = Some((batch.header.sequence, batch.crc));
            self.durable_to = batch.header.durable_to;
            let Ok(record) = postcard::from_bytes::<Record>(batch.body) else { break };
            if self.is_told_by(&record) {
                self.told = batch.header.sequence;
            }
            self.add(&record);
        }
        self.at = Some((number, at));
    }

    /// Whether segment `number`, the last one, holds more than was read, and a batch there says that what
    /// comes in between was durable: no power loss tears a log like that.
    pub fn is_damaged(&self, number: u64, bytes: &[u8]) -> bool {
        let (Some((segment, at)), Some(header), Some((sequence, crc))) =
            (self.at, self.header, self.last)
        else {
            return false;
        };
        let rest = bytes.get(at..).filter(|_| segment == number).unwrap_or_default();
        witness(rest, header.stamp(), LogEnd { segment, sequence, crc }).is_some()
    }

    /// Whether the log would say something else without this record. Where it begins is no promise: the state
    /// covers what was cut.
    fn is_told_by(&self, record: &Record) -> bool {
        let is_new = |state: HardState| state != self.hard_state;
        record.hard_state.is_some_and(is_new)
            || record.restart.is_some()
            || !record.entries.is_empty()
    }

    /// Whether a later batch shows that all which a restart must know had been durable: then damage to it cannot
    /// pass for the torn tail of a crash. An idle log is sealed so ([`Wal::seal`](super::Wal::seal)).
    pub fn is_sealed(&self) -> bool {
        self.durable_to >= self.told
    }

    /// The first batch that calls a batch of its own write durable. A power loss could tear that write, and the
    /// tear would pass for damage.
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

    /// The segment it has come to.
    pub fn segment(&self) -> Option<u64> {
        self.at.map(|(segment, _)| segment)
    }

    /// Where the last batch ends in [`Scan::segment`], if old bytes may follow it there.
    pub fn recycled_end(&self) -> Option<usize> {
        self.at.filter(|_| self.header.is_some_and(|header| header.is_recycled)).map(|(_, at)| at)
    }

    /// Up to here the entries are in the durable state, and need not be in the log.
    pub fn start(&self) -> Index {
        self.start
    }

    /// Term, vote and commit index.
    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// The last entry, or [`Scan::start`].
    pub fn last(&self) -> Index {
        self.entries.last_key_value().map_or(self.start, |(index, _)| self.start.max(*index))
    }

    /// Over the entries after [`Scan::start`], as [`Recovered::digest`](super::Recovered::digest).
    pub fn digest(&self) -> u32 {
        let after = self.entries.range(self.start + 1..);
        digest(after.map(|(index, (term, crc))| (*index, *term, *crc)))
    }

    /// Term and payload's CRC of an entry.
    pub fn entry(&self, index: Index) -> Option<(Term, u32)> {
        self.entries.get(&index).copied()
    }
}

/// Where the bytes of the segment at `path` that is written to no more stop verifying; nowhere if all is well.
pub fn damage_in(path: &str, bytes: &[u8], identity: Identity) -> Option<usize> {
    let Ok(header) = SegmentHeader::decode(bytes) else { return Some(0) };
    if !path.ends_with(&segment_path("", header.segment)) {
        // A recycled file has kept none of its new writes.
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

/// CRC32C over entries: index, term and payload's CRC of each.
pub(super) fn digest(entries: impl Iterator<Item = (Index, Term, u32)>) -> u32 {
    entries.fold(0, |digest, (index, term, crc)| {
        let digest = crc32c::crc32c_append(digest, &index.to_le_bytes());
        let digest = crc32c::crc32c_append(digest, &term.to_le_bytes());
        crc32c::crc32c_append(digest, &crc.to_le_bytes())
    })
}
