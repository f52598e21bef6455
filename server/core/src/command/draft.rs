//! Two-step encoding of a command, which avoids copying the body.
//!
//! The client's task encodes the body. The header is filled in later, when the proposal id is assigned.

use bytes::Bytes;

use super::codec::{PREFIX, VERSION, checksum_of_start};
use super::{Body, Header, ProposalId};
use crate::encoding;

/// Maximum size of an encoded header without the user name, in bytes: five varints.
const HEADER_BYTES_MAX: usize = 5 * 10;

/// Body size in bytes from which combining two CRCs is cheaper than checksumming the body again.
const COMBINED_BYTES_MIN: usize = 64 << 10;

/// An encoded command that has no proposal id yet.
#[derive(Debug)]
pub struct Draft {
    /// The header; its id is a placeholder.
    header: Header,
    /// Reserved space for the prefix and the header, followed by the encoded body.
    image: Vec<u8>,
    body_at: usize,
    body_crc: u32,
}

impl Draft {
    /// Encodes `body` and reserves space for `header`, whose id is ignored.
    pub fn new(header: Header, body: &Body) -> Draft {
        let body_at = PREFIX + HEADER_BYTES_MAX + header.user.len();
        let image = encoding::behind(body_at, body);
        let body_crc = crc32c::crc32c(&image[body_at..]);
        Draft { header, image, body_at, body_crc }
    }

    /// Returns the size of the encoded command in bytes, including any unused space reserved for the header.
    pub fn size(&self) -> usize {
        self.image.len()
    }

    /// Writes the header with proposal id `id` and returns the encoded command.
    pub fn named(self, id: ProposalId) -> Bytes {
        let Draft { header, mut image, body_at, body_crc } = self;
        let header = encoding::behind(0, &Header { id, ..header });
        let start = body_at - header.len() - PREFIX;
        image[start] = VERSION;
        image[start + PREFIX..body_at].copy_from_slice(&header);
        let crc = with_body(checksum_of_start(&header), &image[body_at..], body_crc);
        image[start + 1..start + PREFIX].copy_from_slice(&crc.to_le_bytes());
        Bytes::from(image).slice(start..)
    }
}

/// Extends the checksum `start` over `body`, whose own checksum is `body_crc`.
fn with_body(start: u32, body: &[u8], body_crc: u32) -> u32 {
    if body.len() < crate::threshold!(COMBINED_BYTES_MIN, 16) {
        crc32c::crc32c_append(start, body)
    } else {
        crc32c::crc32c_combine(start, body_crc, body.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{
        Command, CompactRequest, Compare, CompareResult, CompareTarget, KeyRange, TxnRequest,
    };

    #[test]
    fn a_draft_with_an_id_equals_the_encoded_command() {
        let small = Body::Compact(CompactRequest { revision: 4, physical: true });
        let value = Bytes::from(vec![7; COMBINED_BYTES_MIN]);
        let key = Bytes::from_static(b"k");
        let large = Body::Txn(TxnRequest {
            compare: vec![Compare {
                range: KeyRange::single(key),
                result: CompareResult::Equal,
                target: CompareTarget::Value(value),
            }],
            success: vec![],
            failure: vec![],
        });
        for (user, body) in [(String::new(), &small), ("root".repeat(100), &large)] {
            for number in [0, 7, u64::MAX] {
                let id = ProposalId { member: number, boot: number, sequence: number };
                let header = Header { id, user: user.clone(), auth_revision: number };
                let draft =
                    Draft::new(Header { id: ProposalId::default(), ..header.clone() }, body);
                assert_eq!(draft.image.capacity(), draft.size(), "memory limits rely on size()");
                let command = Command { header, body: body.clone() };
                assert_eq!(draft.named(id), command.encode());
            }
        }
    }
}
