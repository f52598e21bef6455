//! Checksums for peer payloads, because TCP's checksum occasionally misses a bit flip.

use mettle_api::peer::{Head, LeaseResponse, StandingResponse};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tonic::Status;

use crate::{encoding, planted};

/// Length of the checksum prefix in bytes.
const CRC_LEN: usize = 4;

/// Encodes `message` with postcard, prefixed by its CRC32C (4 bytes, little-endian).
pub(super) fn seal(message: &impl Serialize) -> Vec<u8> {
    let mut payload = encoding::behind(CRC_LEN, message);
    let crc = crc32c::crc32c(&payload[CRC_LEN..]);
    payload[..CRC_LEN].copy_from_slice(&crc.to_le_bytes());
    payload
}

/// Verifies and decodes a payload produced by [`seal`].
pub(super) fn open<T: DeserializeOwned>(payload: &[u8]) -> Result<T, Status> {
    let Some((stored, body)) = payload.split_first_chunk::<CRC_LEN>() else {
        return Err(damaged("message"));
    };
    let is_intact = crc32c::crc32c(body) == u32::from_le_bytes(*stored);
    let is_intact = if planted!("peer_checksum_ignored") { true } else { is_intact };
    if !is_intact {
        return Err(damaged("message"));
    }
    postcard::from_bytes(body)
        .map_err(|error| Status::invalid_argument(format!("undecodable message: {error}")))
}

/// Returns the status for data that was corrupted in transit.
pub(super) fn damaged(what: &str) -> Status {
    crate::probe!("bytes damaged between members");
    Status::data_loss(format!("a {what} was corrupted in transit"))
}

/// Computes the checksum of a header, excluding its `crc` field.
pub(super) fn crc_of_head(head: &Head) -> u32 {
    let Head { format_version, cluster_id, from, to, incarnation, boot, term, last_index, crc: _ } =
        *head;
    crc_of(&[format_version.into(), cluster_id, from, to, incarnation, boot, term, last_index])
}

/// Computes the checksum of a status response, excluding `crc` and `takes_introductions`.
pub(super) fn crc_of_standing(standing: &StandingResponse) -> u32 {
    let StandingResponse { empty, known_incarnation, known_boot, crc: _, takes_introductions: _ } =
        *standing;
    crc_of(&[empty.into(), known_incarnation, known_boot])
}

/// Computes the checksum of the single-lease fields of a lease response.
pub(super) fn crc_of_lease(lease: &LeaseResponse) -> u32 {
    let LeaseResponse { found, granted, left_ms, crc: _, answers: _ } = *lease;
    crc_of(&[found.into(), granted as u64, left_ms])
}

fn crc_of(numbers: &[u64]) -> u32 {
    numbers.iter().fold(0, |crc, number| crc32c::crc32c_append(crc, &number.to_le_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_bit_of_a_message_is_found() {
        let message = ("a", 7u64, vec![1u8, 2, 3]);
        let sealed = seal(&message);
        let opened: (String, u64, Vec<u8>) = open(&sealed).expect("the payload is intact");
        assert_eq!((opened.0.as_str(), opened.1, &opened.2), ("a", 7, &message.2));
        for bit in 0..sealed.len() * 8 {
            let mut flipped = sealed.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(open::<(String, u64, Vec<u8>)>(&flipped).is_err(), "bit {bit}");
        }
        assert!(open::<(String, u64, Vec<u8>)>(&sealed[..3]).is_err());
    }

    #[test]
    fn checksums_cover_header_and_status_fields() {
        let head = Head { incarnation: 5, ..Head::default() };
        assert_ne!(crc_of_head(&head), crc_of_head(&Head { incarnation: 4, ..head }));
        let answer = StandingResponse { empty: true, ..StandingResponse::default() };
        let other = StandingResponse { known_incarnation: 1, ..answer };
        assert_ne!(crc_of_standing(&answer), crc_of_standing(&other));
    }
}
