//! A command that has no number yet: the body is encoded where the client waits, the header where
//! proposals are counted, and nothing is copied in between.

use bytes::Bytes;

use super::image::{PREFIX, VERSION, checksum_of_start};
use super::{Body, Header, ProposalId};
use crate::encoding;

/// Bytes that an encoded header takes beside the user's name, at most: four numbers and a length.
const HEADER_BYTES_MAX: usize = 5 * 10;

/// Combining two checksums takes as long as reading this much once more.
const COMBINED_BYTES_MIN: usize = 64 << 10;

/// See the head of the file.
#[derive(Debug)]
pub struct Draft {
    /// Its id stands for none.
    header: Header,
    /// Room for what goes before the body, and the body.
    image: Vec<u8>,
    body_at: usize,
    body_crc: u32,
}

impl Draft {
    /// Encodes a body that is proposed in this header's name; the id in it is ignored.
    pub fn new(header: Header, body: &Body) -> Draft {
        let body_at = PREFIX + HEADER_BYTES_MAX + header.user.len();
        let image = encoding::behind(body_at, body);
        let body_crc = crc32c::crc32c(&image[body_at..]);
        Draft { header, image, body_at, body_crc }
    }

    /// Bytes of the command, but for a few.
    pub fn size(&self) -> usize {
        self.image.len()
    }

    /// The command of this name, as the log carries it.
    pub fn named(self, id: ProposalId) -> Bytes {
        let Draft { header, mut image, body_at, body_crc } = self;
        let header = postcard::to_stdvec(&Header { id, ..header })
            .expect("a header is plain bytes and numbers");
        let start = body_at - header.len() - PREFIX;
        image[start] = VERSION;
        image[start + PREFIX..body_at].copy_from_slice(&header);
        let crc = with_body(checksum_of_start(&header), &image[body_at..], body_crc);
        image[start + 1..start + PREFIX].copy_from_slice(&crc.to_le_bytes());
        Bytes::from(image).slice(start..)
    }
}

/// The checksum of what has the checksum `start`, and then a body.
fn with_body(start: u32, body: &[u8], body_crc: u32) -> u32 {
    if body.len() < COMBINED_BYTES_MIN {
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
    fn a_draft_that_is_named_is_the_command() {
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
                assert_eq!(draft.image.capacity(), draft.size(), "the bounds count the size");
                let command = Command { header, body: body.clone() };
                assert_eq!(draft.named(id), command.encode());
            }
        }
    }
}
