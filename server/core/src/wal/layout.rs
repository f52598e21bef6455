//! On-disk format of a WAL segment: a header followed by individually checksummed batches.

use crate::consensus::types::Index;
use crate::identity::Identity;

/// Format version of segments and their records. Future versions must keep the 60-byte segment header.
///
/// Version 2 differs from version 1 in that records carry the member's incarnation, and commands carry a version.
pub(super) const VERSION: u32 = 2;
/// Format version of a segment written over a recycled file. It differs from version 2 only in its [`Stamp`].
pub(super) const RECYCLED_VERSION: u32 = 3;
/// Size of a segment header, in bytes.
pub(super) const SEGMENT_HEADER_LEN: usize = 60;
/// Size of a batch header, in bytes.
pub(super) const BATCH_HEADER_LEN: usize = 40;

const SEGMENT_MAGIC: [u8; 8] = *b"METTLELG";
const BATCH_MAGIC: [u8; 4] = *b"MBAT";

/// Write alignment in bytes: the sector size of current disks.
///
/// Every write starts on a new page and is zero-padded to a page boundary. A power loss can tear a sector that is being
/// written, including older data in it, so a write must never share a sector with acknowledged batches.
pub(super) const PAGE: usize = 4096;
/// One page of zero padding.
const ZEROS: [u8; PAGE] = [0; PAGE];

/// Returns the first page boundary at or after `offset`.
pub(super) fn next_page(offset: u64) -> u64 {
    offset.next_multiple_of(PAGE as u64)
}

/// Pads `bytes` with zeros to a multiple of the page size.
pub(super) fn fill_page(bytes: &mut Vec<u8>) {
    bytes.resize(bytes.len().next_multiple_of(PAGE), 0);
}

/// The header at the start of each segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub(super) identity: Identity,
    pub(super) segment: u64,
    /// Index that the next log entry would have had when the segment was created.
    pub(super) first_index: Index,
    /// Sequence number of the segment's first batch.
    pub(super) first_sequence: u64,
    /// CRC of the previous segment's last batch, or 0 in the first segment.
    pub(super) prev_crc: u32,
    /// Whether the file is reused from an older segment, whose stale bytes may follow the last batch.
    pub(super) is_recycled: bool,
}

/// The magic number and checksum salt that distinguish a segment's batches from any other bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    identity: Identity,
    magic: [u8; 4],
}

impl Stamp {
    /// Returns the stamp of a segment in a newly created file.
    pub(super) const fn plain(identity: Identity) -> Stamp {
        Stamp { identity, magic: BATCH_MAGIC }
    }

    /// Returns the stamp of a recycled segment whose preceding batch has CRC `prev_crc`.
    ///
    /// The file's stale bytes contain client values, which could imitate a batch. Mixing `prev_crc` into the magic
    /// number prevents that, because those bytes were written before this CRC existed.
    pub(super) fn recycled(identity: Identity, prev_crc: u32) -> Stamp {
        Stamp { identity, magic: (u32::from_le_bytes(BATCH_MAGIC) ^ prev_crc).to_le_bytes() }
    }
}

/// Reason why a segment header cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HeaderFault {
    /// The header is truncated, or its magic number or checksum is wrong.
    Unreadable,
    /// The header is intact but has an unsupported format version.
    Version(u32),
}

impl SegmentHeader {
    pub(super) fn stamp(&self) -> Stamp {
        if self.is_recycled {
            Stamp::recycled(self.identity, self.prev_crc)
        } else {
            Stamp::plain(self.identity)
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(SEGMENT_HEADER_LEN);
        out.extend_from_slice(&SEGMENT_MAGIC);
        let version = if self.is_recycled { RECYCLED_VERSION } else { VERSION };
        out.extend_from_slice(&version.to_le_bytes());
        out.extend_from_slice(&self.identity.cluster_id.to_le_bytes());
        out.extend_from_slice(&self.identity.member_id.to_le_bytes());
        out.extend_from_slice(&self.segment.to_le_bytes());
        out.extend_from_slice(&self.first_index.to_le_bytes());
        out.extend_from_slice(&self.first_sequence.to_le_bytes());
        out.extend_from_slice(&self.prev_crc.to_le_bytes());
        let crc = crc32c::crc32c(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        assert_eq!(SegmentHeader::decode(&out), Ok(*self), "segment header must round-trip");
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<SegmentHeader, HeaderFault> {
        if bytes.len() < SEGMENT_HEADER_LEN || bytes[..8] != SEGMENT_MAGIC {
            return Err(HeaderFault::Unreadable);
        }
        // Verify the checksum first, so that a bit flip in the version is not reported as an unsupported version.
        if crc32c::crc32c(&bytes[..56]) != u32_at(bytes, 56) {
            return Err(HeaderFault::Unreadable);
        }
        let version = u32_at(bytes, 8);
        if version != VERSION && version != RECYCLED_VERSION {
            return Err(HeaderFault::Version(version));
        }
        Ok(SegmentHeader {
            identity: Identity { cluster_id: u64_at(bytes, 12), member_id: u64_at(bytes, 20) },
            segment: u64_at(bytes, 28),
            first_index: u64_at(bytes, 36),
            first_sequence: u64_at(bytes, 44),
            prev_crc: u32_at(bytes, 52),
            is_recycled: version == RECYCLED_VERSION,
        })
    }
}

/// The fields of a batch header, except for the magic number, body length and CRC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchHeader {
    pub(super) segment: u64,
    /// Sequence number of the batch. Starts at 1 and is consecutive across segments.
    pub(super) sequence: u64,
    /// Sequence number of the last batch known to be synced when this batch was written.
    pub(super) durable_to: u64,
    /// CRC of the previous batch, or 0 for the first batch.
    pub(super) prev_crc: u32,
}

/// A decoded batch whose checksum is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Batch<'a> {
    pub(super) header: BatchHeader,
    pub(super) crc: u32,
    pub(super) body: &'a [u8],
}

impl Batch<'_> {
    /// Returns the batch's size on disk, in bytes, including its header.
    pub(super) fn len(&self) -> usize {
        BATCH_HEADER_LEN + self.body.len()
    }
}

/// Appends an encoded batch to `out` and returns its CRC.
pub(super) fn encode_batch(
    out: &mut Vec<u8>,
    stamp: Stamp,
    header: BatchHeader,
    body: &[u8],
) -> u32 {
    let length =
        u32::try_from(body.len()).expect("the request size limit keeps a batch below 4 GiB");
    let start = out.len();
    out.extend_from_slice(&stamp.magic);
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(&header.segment.to_le_bytes());
    out.extend_from_slice(&header.sequence.to_le_bytes());
    out.extend_from_slice(&header.durable_to.to_le_bytes());
    out.extend_from_slice(&header.prev_crc.to_le_bytes());
    let crc = checksum(stamp.identity, &out[start..], body);
    out.extend_from_slice(&crc.to_le_bytes());
    out.extend_from_slice(body);
    if cfg!(any(debug_assertions, madsim)) {
        let batch = Some(Batch { header, crc, body });
        assert_eq!(decode_batch(&out[start..], stamp), batch, "encoded batch must round-trip");
    }
    crc
}

/// Decodes the batch at the start of `bytes`. Returns `None` if it is truncated or its magic or checksum is wrong.
pub(super) fn decode_batch(bytes: &[u8], stamp: Stamp) -> Option<Batch<'_>> {
    if bytes.len() < BATCH_HEADER_LEN || bytes[..4] != stamp.magic {
        return None;
    }
    let length = u32_at(bytes, 4) as usize;
    let body = bytes.get(BATCH_HEADER_LEN..BATCH_HEADER_LEN.checked_add(length)?)?;
    let crc = u32_at(bytes, 36);
    if checksum(stamp.identity, &bytes[..36], body) != crc {
        return None;
    }
    let header = BatchHeader {
        segment: u64_at(bytes, 8),
        sequence: u64_at(bytes, 16),
        durable_to: u64_at(bytes, 24),
        prev_crc: u32_at(bytes, 32),
    };
    Some(Batch { header, crc, body })
}

/// Returns the size that the batch header at the start of `bytes` gives its batch.
pub(super) fn batch_len(bytes: &[u8]) -> usize {
    BATCH_HEADER_LEN + u32_at(bytes, 4) as usize
}

/// Returns the bits in which a whole batch's stored and computed checksums differ.
pub(super) fn crc_error(batch: &[u8], stamp: Stamp) -> u32 {
    u32_at(batch, 36) ^ checksum(stamp.identity, &batch[..36], &batch[BATCH_HEADER_LEN..])
}

/// Counts the right ones among the four fields of a batch header that are known before it is read.
pub(super) fn matching_fields(header: &[u8], stamp: Stamp, end: LogEnd) -> usize {
    let matches = [
        header[..4] == stamp.magic,
        u64_at(header, 8) == end.segment,
        u64_at(header, 16) == end.sequence + 1,
        u32_at(header, 32) == end.crc,
    ];
    matches.into_iter().filter(|it| *it).count()
}

/// The current end of the log, which the next batch must chain to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LogEnd {
    pub(super) segment: u64,
    /// Sequence number of the last batch.
    pub(super) sequence: u64,
    /// CRC of the last batch.
    pub(super) crc: u32,
}

/// Returns the offset and content of the valid batch that chains to `end`, if any. The batch must start at offset `at`
/// or, after zero padding, at the next page boundary.
pub(super) fn next_batch(
    bytes: &[u8],
    at: usize,
    stamp: Stamp,
    end: LogEnd,
) -> Option<(usize, Batch<'_>)> {
    let page = next_page(at as u64) as usize;
    let padded = bytes.get(at..page).is_some_and(|gap| *gap == ZEROS[..gap.len()]);
    let starts = [Some(at), padded.then_some(page)];
    starts.into_iter().flatten().find_map(|start| {
        let batch = decode_batch(&bytes[start..], stamp)?;
        let header = batch.header;
        let follows = header.segment == end.segment
            && header.sequence == end.sequence + 1
            && header.prev_crc == end.crc;
        follows.then_some((start, batch))
    })
}

/// Searches `rest`, the bytes after the last valid batch, for a later batch whose `durable_to` covers the missing one.
/// Finding one proves that the log is corrupt rather than torn.
pub(super) fn witness(rest: &[u8], stamp: Stamp, end: LogEnd) -> Option<BatchHeader> {
    let lost = end.sequence + 1;
    let offsets = 0..len_without_zeros(rest);
    let batches = offsets.filter_map(|offset| decode_batch(&rest[offset..], stamp));
    let mut later = batches.map(|batch| batch.header).filter(|header| header.sequence > lost);
    later.find(|header| header.segment == end.segment && header.durable_to >= lost)
}

/// Returns the length of the torn write in `rest`, the bytes after a segment's last valid batch. In a recycled segment,
/// a torn batch can be distinguished from stale bytes only if its header survived.
pub(super) fn torn_len(rest: &[u8], header: &SegmentHeader) -> usize {
    if !header.is_recycled {
        return len_without_zeros(rest);
    }
    let magic = header.stamp().magic;
    let is_head = |head: &[u8]| head[..4] == magic && u64_at(head, 8) == header.segment;
    let last = rest.windows(BATCH_HEADER_LEN).rposition(is_head);
    last.map_or(0, |at| rest.len().min(at + BATCH_HEADER_LEN + u32_at(rest, at + 4) as usize))
}

/// Returns the length of `bytes` without their trailing zeros, which fill most of a new segment.
fn len_without_zeros(bytes: &[u8]) -> usize {
    const ZEROS: [u8; 512] = [0; 512];
    let blocks = bytes.rchunks_exact(ZEROS.len()).take_while(|it| *it == ZEROS).count();
    let rest = &bytes[..bytes.len() - blocks * ZEROS.len()];
    rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

/// Returns a batch's CRC32C, salted with the cluster and member IDs so that another member's batches never verify.
fn checksum(identity: Identity, header: &[u8], body: &[u8]) -> u32 {
    let mut crc = crc32c::crc32c(&identity.cluster_id.to_le_bytes());
    crc = crc32c::crc32c_append(crc, &identity.member_id.to_le_bytes());
    crc = crc32c::crc32c_append(crc, header);
    crc32c::crc32c_append(crc, body)
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("slice is 4 bytes long"))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("slice is 8 bytes long"))
}
