//! Writes values with postcard, without waste of time or memory.

use postcard::ser_flavors::Size;
use serde::{Serialize, Serializer};

/// So many zeros, for a checksum or a header, and then the value, in memory of just that size.
///
/// A buffer that grows copies a long value once more, and then takes twice its length. The bounds count lengths.
pub(crate) fn behind(zeros: usize, value: &impl Serialize) -> Vec<u8> {
    let plain = "values of ours are plain bytes and numbers";
    let len: usize = postcard::serialize_with_flavor(value, Size::default()).expect(plain);
    let mut bytes = Vec::with_capacity(zeros + len);
    bytes.resize(zeros, 0);
    postcard::to_extend(value, bytes).expect(plain)
}

/// Writes a field with one copy. serde would write the same bytes one by one.
pub(crate) fn at_once<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}
