//! Reads a format 1 WAL without modifying it, following that format's recovery rules.
//!
//! Segments and batches are framed as the `wal` module describes for version 2. The batch bodies differ.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use mettle_core::consensus::types::{HardState, Index, SnapshotMark, Stored};
use mettle_core::identity::Identity;
use serde::Deserialize;

use super::entry::OldEntry;

/// The version number in a format 1 segment header.
pub(super) const VERSION: u32 = 1;

const SEGMENT_MAGIC: &[u8] = b"METTLELG";
const SEGMENT_HEADER_LEN: usize = 60;
const BATCH_MAGIC: &[u8] = b"MBAT";
const BATCH_HEADER_LEN: usize = 40;
/// Every write begins at a multiple of this size.
const PAGE: usize = 4096;

/// The contents of a format 1 WAL, with its entries converted.
pub(super) struct OldLog {
    pub(super) identity: Identity,
    /// The hard state and entries, not yet checked for gaps or against the state file.
    pub(super) stored: Stored,
}

pub(super) fn segment_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:016x}.wal"))
}

/// Returns the segment numbers in `dir`, ascending. A missing directory has no segments.
pub(super) fn segments(dir: &Path) -> io::Result<Vec<u64>> {
    let files = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        files => files?,
    };
    let mut numbers = Vec::new();
    for file in files {
        let name = file?.file_name();
        let hex = name.to_str().and_then(|name| name.strip_suffix(".wal"));
        let hex = hex.filter(|hex| hex.len() == 16);
        numbers.extend(hex.and_then(|hex| u64::from_str_radix(hex, 16).ok()));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// Returns the format version of the first segment that has a valid header.
pub(super) fn version(dir: &Path) -> Option<u32> {
    let header = |number| Header::read(&segment_path(dir, number)).ok().flatten();
    segments(dir).ok()?.into_iter().find_map(header).map(|header| header.version)
}

/// Builds a segment header with a valid checksum and version 0, which every server version rejects.
pub(super) fn refused_header() -> Vec<u8> {
    let mut bytes = SEGMENT_MAGIC.to_vec();
    bytes.resize(SEGMENT_HEADER_LEN - 4, 0);
    let crc = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&crc.to_le_bytes());
    bytes
}

/// Reads the WAL in `dir`. A torn tail is dropped; any other corruption is an error.
pub(super) fn read(dir: &Path) -> Result<OldLog, String> {
    let unreadable =
        |path: &Path, error: io::Error| format!("cannot read {}: {error}", path.display());
    let corrupt = |path: &Path, why: &str| format!("{} is corrupt: {why}", path.display());
    let numbers = segments(dir).map_err(|error| unreadable(dir, error))?;
    let (Some(&first), Some(&last)) = (numbers.first(), numbers.last()) else {
        return Err(format!("the WAL is missing from {}", dir.display()));
    };
    let path = segment_path(dir, first);
    let header = Header::read(&path).map_err(|error| unreadable(&path, error))?;
    let header = header.ok_or_else(|| corrupt(&path, "invalid segment header"))?;
    let mut reader = Reader {
        identity: header.identity,
        sequence: header.first_sequence.saturating_sub(1),
        crc: header.prev_crc,
        hard_state: HardState::default(),
        start: SnapshotMark::default(),
        entries: BTreeMap::new(),
    };
    for number in first..=last {
        let path = segment_path(dir, number);
        let bytes = fs::read(&path).map_err(|error| unreadable(&path, error))?;
        reader.segment(number, &bytes, number == last).map_err(|why| corrupt(&path, &why))?;
    }
    let Reader { identity, hard_state, start, entries, .. } = reader;
    let entries = entries.into_values().filter(|entry| entry.index > start.index);
    let entries = entries.map(OldEntry::convert).collect::<Result<_, _>>()?;
    Ok(OldLog { identity, stored: Stored { hard_state, snapshot: start, entries, applied: 0 } })
}

struct Header {
    version: u32,
    identity: Identity,
    segment: u64,
    first_sequence: u64,
    prev_crc: u32,
}

impl Header {
    fn read(path: &Path) -> io::Result<Option<Header>> {
        let mut bytes = Vec::new();
        File::open(path)?.take(SEGMENT_HEADER_LEN as u64).read_to_end(&mut bytes)?;
        Ok(Header::decode(&bytes))
    }

    fn decode(bytes: &[u8]) -> Option<Header> {
        let bytes = bytes.get(..SEGMENT_HEADER_LEN)?;
        if !bytes.starts_with(SEGMENT_MAGIC) || crc32c::crc32c(&bytes[..56]) != u32_at(bytes, 56) {
            return None;
        }
        Some(Header {
            version: u32_at(bytes, 8),
            identity: Identity { cluster_id: u64_at(bytes, 12), member_id: u64_at(bytes, 20) },
            segment: u64_at(bytes, 28),
            first_sequence: u64_at(bytes, 44),
            prev_crc: u32_at(bytes, 52),
        })
    }
}

struct Batch<'a> {
    segment: u64,
    sequence: u64,
    /// The last batch that was known to be synced when this batch was written.
    durable_to: u64,
    prev_crc: u32,
    crc: u32,
    body: &'a [u8],
}

impl<'a> Batch<'a> {
    /// Decodes the batch at the start of `bytes`. Returns `None` if its magic or checksum is wrong.
    fn decode(bytes: &'a [u8], identity: Identity) -> Option<Batch<'a>> {
        let (header, rest) = bytes.split_at_checked(BATCH_HEADER_LEN)?;
        if !header.starts_with(BATCH_MAGIC) {
            return None;
        }
        let body = rest.get(..u32_at(header, 4) as usize)?;
        let crc = u32_at(header, 36);
        (checksum(identity, &header[..36], body) == crc).then(|| Batch {
            segment: u64_at(header, 8),
            sequence: u64_at(header, 16),
            durable_to: u64_at(header, 24),
            prev_crc: u32_at(header, 32),
            crc,
            body,
        })
    }
}

/// The body of a batch.
#[derive(Deserialize)]
struct Record {
    hard_state: Option<HardState>,
    /// An installed snapshot, which replaces all earlier entries.
    restart: Option<SnapshotMark>,
    /// The index and term up to which the log was compacted.
    start: Option<SnapshotMark>,
    /// Appended entries. They overwrite any existing entries from the first one's index on.
    entries: Vec<OldEntry>,
}

/// The log state accumulated from the batches read so far.
struct Reader {
    identity: Identity,
    sequence: u64,
    crc: u32,
    hard_state: HardState,
    start: SnapshotMark,
    entries: BTreeMap<Index, OldEntry>,
}

impl Reader {
    fn segment(&mut self, number: u64, bytes: &[u8], is_last: bool) -> Result<(), String> {
        let Some(header) = Header::decode(bytes) else {
            let is_torn = is_last && !self.was_synced(number, bytes);
            return if is_torn { Ok(()) } else { Err("invalid segment header".to_owned()) };
        };
        let found = (header.version, header.identity, header.segment);
        let follows = header.first_sequence == self.sequence + 1 && header.prev_crc == self.crc;
        if found != (VERSION, self.identity, number) || !follows {
            return Err("the segment does not follow the previous one".to_owned());
        }
        let mut end = SEGMENT_HEADER_LEN;
        while let Some((start, batch)) = self.next_batch(number, bytes, end) {
            let record = postcard::from_bytes(batch.body)
                .map_err(|error| format!("cannot decode batch {}: {error}", batch.sequence))?;
            self.add(record);
            (self.sequence, self.crc) = (batch.sequence, batch.crc);
            end = start + BATCH_HEADER_LEN + batch.body.len();
        }
        // Each segment was fully fsynced before the next was created, so only the last can have a torn tail.
        let rest = &bytes[end..];
        let is_damaged = if is_last { self.was_synced(number, rest) } else { !is_zero(rest) };
        if is_damaged {
            let batch = self.sequence + 1;
            return Err(format!("batch {batch}, after byte {end}, was fsynced but is invalid"));
        }
        Ok(())
    }

    /// Returns the next batch in sequence and its offset. It starts at `end`, or after the page padding there.
    fn next_batch<'a>(
        &self,
        segment: u64,
        bytes: &'a [u8],
        end: usize,
    ) -> Option<(usize, Batch<'a>)> {
        let page = end.next_multiple_of(PAGE);
        let start = if bytes.get(end..page).is_some_and(is_zero) { page } else { end };
        let batch = Batch::decode(&bytes[start..], self.identity)?;
        let found = (batch.segment, batch.sequence, batch.prev_crc);
        (found == (segment, self.sequence + 1, self.crc)).then_some((start, batch))
    }

    /// Returns whether a later batch in `rest` proves that the next batch was fsynced, and so is corrupt, not torn.
    fn was_synced(&self, segment: u64, rest: &[u8]) -> bool {
        (0..rest.len())
            .filter_map(|offset| Batch::decode(&rest[offset..], self.identity))
            .any(|batch| batch.segment == segment && batch.durable_to > self.sequence)
    }

    fn add(&mut self, record: Record) {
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
        if let Some(first) = record.entries.first() {
            self.entries.split_off(&first.index);
        }
        self.entries.extend(record.entries.into_iter().map(|entry| (entry.index, entry)));
    }
}

/// Computes a batch's checksum over the member's identity, the header up to the checksum field, and the body.
pub(super) fn checksum(identity: Identity, header: &[u8], body: &[u8]) -> u32 {
    let mut crc = crc32c::crc32c(&identity.cluster_id.to_le_bytes());
    crc = crc32c::crc32c_append(crc, &identity.member_id.to_le_bytes());
    crc = crc32c::crc32c_append(crc, header);
    crc32c::crc32c_append(crc, body)
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}
