//! postcard serialization helpers that avoid extra copies and over-allocation.

use postcard::ser_flavors::Size;
use serde::{Serialize, Serializer};

/// Serializes `value` after `zeros` zero bytes, reserved for a checksum or header, into an exactly sized buffer.
///
/// A growing buffer would copy a large value again and take up to twice its length, which memory limits do not count.
pub(crate) fn behind(zeros: usize, value: &impl Serialize) -> Vec<u8> {
    let plain = "serializing plain bytes and numbers cannot fail";
    let len: usize = postcard::serialize_with_flavor(value, Size::default()).expect(plain);
    let mut bytes = Vec::with_capacity(zeros + len);
    bytes.resize(zeros, 0);
    postcard::to_extend(value, bytes).expect(plain)
}

/// Serializes a byte field with a single copy. By default serde writes the bytes one at a time.
pub(crate) fn at_once<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}
