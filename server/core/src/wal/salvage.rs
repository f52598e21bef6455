//! Reads the intact batches of a corrupt WAL, without writing to it.
//!
//! A lost batch may have overwritten earlier uncommitted entries. Such entries are therefore not trusted unless a
//! later hard state of their own term commits them: only the leader of a higher term overwrites an entry.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use super::DIR;
use super::layout::{
    BATCH_HEADER_LEN, HeaderFault, PAGE, SEGMENT_HEADER_LEN, SegmentHeader, Stamp, decode_batch,
    torn_len,
};
use super::record::Record;
use super::segment::{segment_number, segment_path};
use crate::consensus::types::{Entry, Index};
use crate::identity::Identity;
use crate::platform::{Disk, Open};

/// The entries and commit index that could be salvaged from a WAL.
#[derive(Debug, Default)]
pub struct Log {
    /// Salvaged entries by index. May have gaps, and includes compacted entries whose segments still exist.
    pub entries: BTreeMap<Index, Entry>,
    /// One warning for each part of the WAL that could not be read.
    pub warnings: Vec<String>,
    commit: Index,
    unconfirmed: BTreeSet<Index>,
    /// Sequence number of the last batch read. `crc` is that batch's checksum.
    sequence: u64,
    crc: u32,
}

/// Returns the cluster and member IDs in the first intact segment header.
pub async fn owner(disk: &dyn Disk) -> Option<Identity> {
    for number in numbers(disk).await.unwrap_or_default() {
        let bytes = content(disk, &segment_path(DIR, number)).await.unwrap_or_default();
        if let Ok(header) = SegmentHeader::decode(&bytes) {
            return Some(header.identity);
        }
    }
    None
}

async fn numbers(disk: &dyn Disk) -> io::Result<Vec<u64>> {
    let names = disk.list(DIR).await?;
    Ok(names.iter().map(String::as_str).filter_map(segment_number).collect())
}

/// Reads a whole file, substituting filler bytes for unreadable pages.
async fn content(disk: &dyn Disk, path: &str) -> io::Result<Vec<u8>> {
    let file = disk.open(path, Open::Existing).await?;
    let len = file.len().await? as usize;
    if let Ok(bytes) = file.read_at(0, len).await {
        return Ok(bytes);
    }
    let mut bytes = Vec::with_capacity(len);
    for offset in (0..len).step_by(PAGE) {
        // Fill with 0xff rather than zeros, so that an unreadable last page is not mistaken for padding.
        let page = file.read_at(offset as u64, PAGE).await.unwrap_or_else(|_| vec![0xff; PAGE]);
        bytes.extend(page);
    }
    Ok(bytes)
}

impl Log {
    /// Reads every batch whose checksum is valid for the member `identity`.
    pub async fn read(disk: &dyn Disk, identity: Identity) -> Log {
        let mut log = Log::default();
        let numbers = match numbers(disk).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                log.warnings.push(format!("cannot list the WAL directory: {error}"));
                return log;
            }
            numbers => numbers.unwrap_or_default(),
        };
        if numbers.is_empty() {
            log.warnings
                .push("the WAL is missing: writes that were only in the WAL are lost".to_owned());
        }
        for number in numbers {
            let path = segment_path(DIR, number);
            match content(disk, &path).await {
                Ok(bytes) => log.add_segment(identity, number, &bytes),
                Err(error) => log.warnings.push(format!("{path} cannot be read: {error}")),
            }
        }
        log
    }

    /// Returns whether the salvaged entry at `index` is known to be committed.
    pub fn is_committed(&self, index: Index) -> bool {
        index <= self.commit && !self.unconfirmed.contains(&index)
    }

    /// Returns the highest index that the log is known to have reached.
    pub fn last_index(&self) -> Index {
        self.entries.last_key_value().map_or(0, |(index, _)| *index).max(self.commit)
    }

    fn add_segment(&mut self, identity: Identity, number: u64, bytes: &[u8]) {
        let path = segment_path(DIR, number);
        let header = SegmentHeader::decode(bytes);
        let stamps = match header {
            Ok(header) if header.identity != identity => {
                self.warnings.push(format!("{path} belongs to {}", header.identity));
                return;
            }
            Err(HeaderFault::Version(version)) => {
                self.warnings.push(format!("{path} has the unsupported format version {version}"));
                return;
            }
            Ok(header) => {
                if self.sequence == 0 {
                    self.sequence = header.first_sequence.saturating_sub(1);
                }
                vec![header.stamp()]
            }
            Err(HeaderFault::Unreadable) => {
                self.warnings.push(format!("{path} has a corrupt header"));
                // A recycled segment's magic number depends on the header's `prev_crc`, which the first batch repeats.
                let field = bytes.get(SEGMENT_HEADER_LEN + BATCH_HEADER_LEN - 8..);
                let repeated = field.and_then(<[u8]>::first_chunk::<4>);
                let repeated = repeated.map_or(0, |crc| u32::from_le_bytes(*crc));
                let recycled = |crc| Stamp::recycled(identity, crc);
                vec![Stamp::plain(identity), recycled(self.crc), recycled(repeated)]
            }
        };
        let mut at = SEGMENT_HEADER_LEN.min(bytes.len());
        let mut end = at;
        while at < bytes.len() {
            let batch = stamps.iter().find_map(|stamp| decode_batch(&bytes[at..], *stamp));
            let batch = batch.filter(|batch| {
                batch.header.segment == number && batch.header.sequence > self.sequence
            });
            let Some(batch) = batch else {
                at += 1;
                continue;
            };
            if let Ok(record) = postcard::from_bytes::<Record>(batch.body) {
                if batch.header.sequence != self.sequence + 1 {
                    self.warnings.push(format!("the WAL is corrupt before byte {at} of {path}"));
                    self.unconfirmed
                        .extend(self.entries.range(self.commit + 1..).map(|(at, _)| *at));
                }
                (self.sequence, self.crc) = (batch.header.sequence, batch.crc);
                self.add_record(record);
                end = at + batch.len();
            }
            at += batch.len();
        }
        if header.is_ok_and(|header| torn_len(&bytes[end..], &header) > 0) {
            self.warnings.push(format!("{path} is torn or corrupt after byte {end}"));
        }
    }

    fn add_record(&mut self, record: Record) {
        // Keep the committed entries from before a snapshot: they can still be applied to an older state machine.
        if record.restart.is_some() {
            self.truncate(self.commit + 1);
        }
        if let Some(first) = record.entries.first() {
            self.truncate(first.index);
        }
        self.entries.extend(record.entries.into_iter().map(|entry| (entry.index, entry)));
        if let Some(hard_state) = record.hard_state.filter(|state| state.commit > self.commit) {
            let newly_committed = self.entries.range(self.commit + 1..=hard_state.commit);
            for (index, _) in newly_committed.filter(|(_, entry)| entry.term == hard_state.term) {
                self.unconfirmed.remove(index);
            }
            self.commit = hard_state.commit;
        }
    }

    fn truncate(&mut self, from: Index) {
        self.entries.split_off(&from);
        self.unconfirmed.split_off(&from);
    }
}

#[cfg(test)]
mod tests {
    use super::super::layout::{BatchHeader, encode_batch};
    use super::super::record::RecordRef;
    use super::*;
    use crate::consensus::types::{HardState, Payload};

    /// Salvages a WAL in which batch 1 has entry 1 of term 1, batch 2 is lost, and batch 3 commits index 1 in `term`.
    fn after_a_lost_batch(term: u64) -> Log {
        let identity = Identity { cluster_id: 1, member_id: 2 };
        let entries = [Entry { index: 1, term: 1, payload: Payload::Empty }];
        let hard_state = Some(HardState { term, vote: 0, commit: 1 });
        let first = RecordRef { entries: &entries, ..RecordRef::default() };
        let third = RecordRef { hard_state, ..RecordRef::default() };
        let mut bytes = vec![0; SEGMENT_HEADER_LEN];
        for (sequence, record) in [(1, first), (3, third)] {
            let header = BatchHeader { segment: 1, sequence, durable_to: 0, prev_crc: 0 };
            encode_batch(&mut bytes, Stamp::plain(identity), header, &record.encode());
        }
        let mut log = Log::default();
        log.add_segment(identity, 1, &bytes);
        log
    }

    #[test]
    fn an_entry_that_a_lost_batch_may_have_overwritten_is_not_committed() {
        assert!(after_a_lost_batch(1).is_committed(1));
        assert!(!after_a_lost_batch(2).is_committed(1));
    }

    #[test]
    fn intact_batches_are_read_and_each_damaged_part_gets_one_warning() {
        let identity = Identity { cluster_id: 1, member_id: 2 };
        let path = segment_path(DIR, 1);
        for is_recycled in [false, true] {
            let header = SegmentHeader {
                identity,
                segment: 1,
                first_index: 1,
                first_sequence: 1,
                prev_crc: 7,
                is_recycled,
            };
            let (mut intact, mut prev_crc) = (header.encode(), header.prev_crc);
            // The second batch is a duplicate, and the third is left over from another segment.
            let batches = [(1, 1), (1, 1), (9, 4), (1, 2), (1, 3)];
            let [.., middle, end] = batches.map(|(segment, sequence)| {
                let entries = [Entry { index: sequence, term: 1, payload: Payload::Empty }];
                let body = RecordRef { entries: &entries, ..RecordRef::default() }.encode();
                let batch = BatchHeader { segment, sequence, durable_to: 0, prev_crc };
                prev_crc = encode_batch(&mut intact, header.stamp(), batch, &body);
                intact.len()
            });
            let gap = format!("the WAL is corrupt before byte {middle} of {path}");
            let torn = format!("{path} is torn or corrupt after byte {middle}");
            for (member_id, flipped, indexes, warnings) in [
                (2, None, vec![1, 2, 3], vec![]),
                (2, Some(0), vec![1, 2, 3], vec![format!("{path} has a corrupt header")]),
                (2, Some(middle - 1), vec![1, 3], vec![gap]),
                (2, Some(end - 1), vec![1, 2], vec![torn]),
                (3, None, vec![], vec![format!("{path} belongs to {identity}")]),
            ] {
                let (mut log, mut bytes) = (Log::default(), intact.clone());
                if let Some(at) = flipped {
                    bytes[at] ^= 1;
                }
                log.add_segment(Identity { member_id, ..identity }, 1, &bytes);
                let salvaged: Vec<Index> = log.entries.keys().copied().collect();
                assert_eq!((salvaged, log.warnings), (indexes, warnings), "{header:?}");
            }
        }
    }
}
