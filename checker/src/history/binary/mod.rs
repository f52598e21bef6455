//! The binary history format: the same records as the JSON format, in a tenth of the size and much faster to read.
//!
//! A file is [`MAGIC`] followed by blocks. Each block is a length (4 bytes, little-endian), the CRC32C of the
//! content (4 bytes), and the content. The first content byte gives the block type:
//!
//! | byte | content |
//! |---|---|
//! | 0 | the JSON header line (`{"version":1}`); always and only the first block |
//! | 1 | consecutive records, up to the end of the block |
//! | 2 | the number of records in the file; the last block |
//!
//! A file without its last block is truncated, and is rejected.
//!
//! **Numbers** are little-endian base-128 varints; signed numbers are zigzag-encoded.
//! **Byte strings** are interned in a table. A new string is written as `0`, its length and its bytes, and gets the
//! next index, starting at 1; a repeated string is written as its index. The table holds the first
//! [`MAX_STRINGS`](codec::MAX_STRINGS) distinct strings.
//!
//! **A message** is a bitmask, in which bit `n` marks field `n` as present, followed by the present fields.
//! Zero-valued fields are omitted, as they may be in JSON. Fields can therefore be appended: an old reader
//! rejects unknown fields, and a new reader still reads old files. [`fields`] defines the field order of
//! each message.
//!
//! **A record** consists of:
//!
//! 1. the request type (one byte);
//! 2. the outcome, plus 3 with a response or 6 with an error, plus 9 if the connection is known (one byte);
//! 3. the id as a delta from the previous record, the process, the member, and the connection if known;
//! 4. the call time as a delta from the previous record and, unless the outcome is unknown, the duration;
//! 5. the request and the response.

mod codec;
mod fields;
mod read;
mod record;
#[cfg(test)]
mod tests;
mod write;

pub use read::Reader;
pub use write::Writer;

/// The file signature. It is not valid text, and a text-mode transfer corrupts it detectably.
pub const MAGIC: [u8; 8] = *b"\x89MTLH\r\n\x1a";

/// Block types.
const ORIGIN: u8 = 0;
const RECORDS: u8 = 1;
const END: u8 = 2;
