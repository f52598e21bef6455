//! WAL records, which are the bodies of batches, and their replay into hard state and log entries.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::error::Damage;
use crate::consensus::types::{Entry, HardState, Index, SnapshotMark};
use crate::encoding;
use crate::identity::BootId;

/// Highest index accepted from disk. No real log reaches it, and it leaves headroom against overflow.
const INDEX_MAX: Index = Index::MAX / 2;

/// A decoded batch body. [`RecordRef`] documents the fields.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
pub(super) struct Record {
    pub(super) hard_state: Option<HardState>,
    pub(super) restart: Option<SnapshotMark>,
    pub(super) start: Option<SnapshotMark>,
    life: Option<BootId>,
    pub(super) entries: Vec<Entry>,
}

/// A borrowed batch body for encoding. It must have the same fields in the same order as [`Record`].
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct RecordRef<'a> {
    /// The new hard state, if it changed.
    pub(super) hard_state: Option<HardState>,
    /// An installed snapshot, which discards all earlier entries.
    pub(super) restart: Option<&'a SnapshotMark>,
    /// The new start of the log after compaction. The state machine's durable state covers the entries up to it.
    pub(super) start: Option<&'a SnapshotMark>,
    /// Incarnation and boot count of the process that uses the WAL from this record on.
    pub(super) life: Option<BootId>,
    /// Entries to append. Existing entries at or after the first one's index are truncated.
    pub(super) entries: &'a [Entry],
}

impl RecordRef<'_> {
    pub(super) fn encode(&self) -> Vec<u8> {
        encoding::behind(0, self)
    }
}

/// The state accumulated by replaying WAL records.
#[derive(Debug, Default)]
pub(super) struct Content {
    pub(super) hard_state: HardState,
    pub(super) start: SnapshotMark,
    /// Incarnation and boot count of the last process that used the WAL, or zeros if there was none.
    pub(super) life: BootId,
    entries: BTreeMap<Index, Entry>,
    /// Highest entry index replayed since the last call to [`Content::begin_segment`].
    highest: Index,
}

impl Content {
    /// Resets the per-segment highest index before a new segment is replayed.
    pub(super) fn begin_segment(&mut self) {
        self.highest = 0;
    }

    /// Returns the highest entry index in the current segment, including entries that were later overwritten.
    pub(super) fn highest(&self) -> Index {
        self.highest
    }

    /// Decodes the record in `body` and replays it.
    pub(super) fn add(&mut self, sequence: u64, body: &[u8]) -> Result<(), Damage> {
        let record: Record =
            postcard::from_bytes(body).map_err(|_undecodable| Damage::Body { sequence })?;
        let marks = record.restart.iter().chain(&record.start).map(|mark| mark.index);
        if marks.chain(record.entries.iter().map(|entry| entry.index)).any(|at| at > INDEX_MAX) {
            return Err(Damage::Body { sequence });
        }
        if let Some(mark) = record.restart {
            self.entries.clear();
            self.start = mark;
        }
        if let Some(mark) = record.start {
            self.start = mark;
        }
        if let Some(hard_state) = record.hard_state {
            self.hard_state = hard_state;
        }
        self.life = record.life.unwrap_or(self.life);
        if let Some(first) = record.entries.first() {
            self.entries.split_off(&first.index);
        }
        for entry in record.entries {
            self.highest = self.highest.max(entry.index);
            self.entries.insert(entry.index, entry);
        }
        Ok(())
    }

    /// Returns the hard state, the start of the log and the entries after it. Fails if entries are missing.
    pub(super) fn finish(self) -> Result<(HardState, SnapshotMark, Vec<Entry>), Damage> {
        let mut entries = self.entries;
        let entries: Vec<Entry> =
            entries.split_off(&(self.start.index + 1)).into_values().collect();
        let mut last = self.start.index;
        for entry in &entries {
            if entry.index != last + 1 {
                return Err(Damage::Gap { wants: last + 1, found: entry.index });
            }
            last = entry.index;
        }
        let start = self.start.index;
        assert!(start <= last, "log start index {start} exceeds last index {last}");
        if self.hard_state.commit > last {
            return Err(Damage::Commit { commit: self.hard_state.commit, last });
        }
        Ok((self.hard_state, self.start, entries))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_begins_after_the_last_index_is_damaged() {
        let mark = SnapshotMark { index: Index::MAX, ..SnapshotMark::default() };
        let body = RecordRef { restart: Some(&mark), ..RecordRef::default() }.encode();
        let added = Content::default().add(7, &body);
        assert!(matches!(added, Err(Damage::Body { sequence: 7 })), "{added:?}");
    }
}
