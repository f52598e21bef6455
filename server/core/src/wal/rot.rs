//! Tells rot in the last write from a torn write.
//!
//! No later batch can prove that the last one was durable. But a power loss leaves whole sectors unwritten, so a batch
//! that has all its sectors was complete, and may have been acknowledged.

use super::layout::{
    BATCH_HEADER_LEN, LogEnd, SegmentHeader, Stamp, batch_len, crc_error, decode_batch,
    matching_fields, next_page,
};

/// The smallest unit that a disk writes.
const SECTOR: usize = 512;
/// The reflected CRC32C polynomial.
const POLYNOMIAL: u32 = 0x82f6_3b78;
/// A shorter end of a batch can differ from stale bytes in a single bit by chance.
const TAIL_BYTES_MIN: usize = 8;

/// Returns the offset of an invalid batch that follows `end`, at `at` or on the next page, unless it may be torn.
pub(super) fn rotten_batch(
    bytes: &[u8],
    at: usize,
    segment: &SegmentHeader,
    end: LogEnd,
) -> Option<usize> {
    let has_header = |start: &usize| start + BATCH_HEADER_LEN <= bytes.len();
    let mut starts = [at, next_page(at as u64) as usize].into_iter().filter(has_header);
    starts.find(|&start| match matching_fields(&bytes[start..], segment.stamp(), end) {
        // Another sector cannot explain the one field that is wrong.
        3 => start / SECTOR == (start + BATCH_HEADER_LEN - 1) / SECTOR,
        4 => {
            is_complete(bytes, start, segment) || has_wrong_length(&bytes[start..], segment.stamp())
        }
        _ => false,
    })
}

/// Returns whether every sector of the invalid batch at `start` was written.
fn is_complete(bytes: &[u8], start: usize, segment: &SegmentHeader) -> bool {
    let Some(batch) = bytes[start..].get(..batch_len(&bytes[start..])) else { return false };
    let first_len = batch.len().min(SECTOR - start % SECTOR);
    let later = || batch[first_len..].chunks(SECTOR);
    let is_zero = |sector: &[u8]| sector.iter().all(|byte| *byte == 0);
    // In a recycled file, a sector that was not written holds stale bytes.
    if later().all(|sector| !segment.is_recycled && !is_zero(sector)) {
        return true;
    }
    flipped_byte(batch, segment.stamp()).is_some_and(|offset| {
        let sector = offset.checked_sub(first_len).and_then(|offset| later().nth(offset / SECTOR));
        sector.is_none_or(|sector| sector.len() >= TAIL_BYTES_MIN && !is_zero(sector))
    })
}

/// Returns the offset of the byte with the one flipped bit that explains the batch's checksum, if there is one.
fn flipped_byte(batch: &[u8], stamp: Stamp) -> Option<usize> {
    let error = crc_error(batch, stamp);
    if error.is_power_of_two() {
        return Some(0);
    }
    // The CRC is linear, so a flipped bit changes it by a value that depends only on its distance from the end.
    let errors =
        std::iter::successors(Some(POLYNOMIAL), |crc| Some((crc >> 1) ^ ((crc & 1) * POLYNOMIAL)));
    let bits_from_end = errors.take(8 * batch.len()).position(|it| it == error)?;
    Some(batch.len() - 1 - bits_from_end / 8)
}

/// Returns whether the batch at the start of `bytes` is valid with one bit of its length flipped.
fn has_wrong_length(bytes: &[u8], stamp: Stamp) -> bool {
    let mut bytes = bytes.to_vec();
    (32..64).any(|bit| {
        bytes[bit / 8] ^= 1 << (bit % 8);
        let is_valid = decode_batch(&bytes, stamp).is_some();
        bytes[bit / 8] ^= 1 << (bit % 8);
        is_valid
    })
}

#[cfg(test)]
mod tests {
    use super::super::layout::{BatchHeader, PAGE, encode_batch, fill_page};
    use super::*;
    use crate::identity::Identity;

    const END: LogEnd = LogEnd { segment: 7, sequence: 3, crc: 9 };
    const BATCH_LEN: usize = 3 * SECTOR;

    fn segment(is_recycled: bool) -> (SegmentHeader, Vec<u8>) {
        let identity = Identity { cluster_id: 1, member_id: 2 };
        let (first_index, first_sequence, prev_crc) = (1, 1, 5);
        let segment = SegmentHeader {
            identity,
            segment: 7,
            first_index,
            first_sequence,
            prev_crc,
            is_recycled,
        };
        let header = BatchHeader { segment: 7, sequence: 4, durable_to: 3, prev_crc: 9 };
        let mut bytes = vec![0; PAGE];
        encode_batch(&mut bytes, segment.stamp(), header, &[b'v'; BATCH_LEN - BATCH_HEADER_LEN]);
        fill_page(&mut bytes);
        (segment, bytes)
    }

    #[test]
    fn a_flipped_bit_anywhere_is_rot() {
        for (segment, bytes) in [false, true].map(segment) {
            for bit in (0..8 * BATCH_HEADER_LEN).chain((0..8 * BATCH_LEN).step_by(101)) {
                let mut bytes = bytes.clone();
                bytes[PAGE + bit / 8] ^= 1 << (bit % 8);
                assert_eq!(rotten_batch(&bytes, 60, &segment, END), Some(PAGE), "bit {bit}");
            }
        }
    }

    #[test]
    fn a_sector_that_was_not_written_is_no_rot() {
        for (is_recycled, old) in [(false, 0), (true, 0), (true, b's')] {
            for sector in 0..3 {
                let (segment, mut bytes) = segment(is_recycled);
                bytes[PAGE + sector * SECTOR..][..SECTOR].fill(old);
                assert_eq!(rotten_batch(&bytes, 60, &segment, END), None, "sector {sector}");
            }
        }
    }

    #[test]
    fn wider_damage_is_rot_in_a_new_file() {
        let (segment, mut bytes) = segment(false);
        bytes[PAGE + 600..][..100].fill(b'x');
        assert_eq!(rotten_batch(&bytes, 60, &segment, END), Some(PAGE));
    }
}
