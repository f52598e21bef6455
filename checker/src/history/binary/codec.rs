//! Encodes and decodes the primitives of the binary format: numbers, strings and lists.

use std::collections::BTreeMap;

use crate::history::Blob;
use crate::history::memory::MOST_OBJECTS;

/// The capacity of the string table. Strings that do not fit are written in full each time.
pub(super) const MAX_STRINGS: usize = 1 << 20;
/// The maximum transaction nesting depth that the decoder accepts.
const MAX_DEPTH: u32 = 64;

/// A decoding error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DecodeError(pub(super) &'static str);

/// A value with a binary encoding. Messages omit fields that equal their `Default`.
pub(super) trait Pack: Sized + Default + PartialEq {
    fn pack(&self, out: &mut Packer);
    fn unpack(from: &mut Unpacker<'_>) -> Result<Self, DecodeError>;
}

/// An encoder: the output buffer and the string table.
#[derive(Default)]
pub(super) struct Packer {
    pub(super) bytes: Vec<u8>,
    table: BTreeMap<Blob, u64>,
}

impl Packer {
    pub(super) fn byte(&mut self, byte: u8) {
        self.bytes.push(byte);
    }

    pub(super) fn number(&mut self, mut number: u64) {
        while number > 0x7f {
            self.bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.bytes.push(number as u8);
    }

    pub(super) fn signed(&mut self, number: i64) {
        self.number(((number << 1) ^ (number >> 63)) as u64);
    }

    pub(super) fn blob(&mut self, blob: &Blob) {
        if let Some(known) = self.table.get(blob) {
            return self.number(*known);
        }
        self.number(0);
        self.number(blob.len() as u64);
        self.bytes.extend_from_slice(blob);
        if self.table.len() < MAX_STRINGS {
            self.table.insert(blob.clone(), self.table.len() as u64 + 1);
        }
    }
}

/// A decoder that reads one block sequentially.
pub(super) struct Unpacker<'a> {
    bytes: &'a [u8],
    at: usize,
    depth: u32,
    /// The number of list items decoded so far.
    items: u64,
    table: &'a mut Vec<Blob>,
}

impl<'a> Unpacker<'a> {
    pub(super) fn new(bytes: &'a [u8], at: usize, table: &'a mut Vec<Blob>) -> Self {
        Unpacker { bytes, at, depth: 0, items: 0, table }
    }

    /// Returns the current offset in the block.
    pub(super) fn at(&self) -> usize {
        self.at
    }

    pub(super) fn byte(&mut self) -> Result<u8, DecodeError> {
        let byte = *self
            .bytes
            .get(self.at)
            .ok_or(DecodeError("the block ends in the middle of a record"))?;
        self.at += 1;
        Ok(byte)
    }

    pub(super) fn number(&mut self) -> Result<u64, DecodeError> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                break;
            }
            number |= bits << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(DecodeError("a varint exceeds 64 bits"))
    }

    pub(super) fn signed(&mut self) -> Result<i64, DecodeError> {
        let number = self.number()?;
        Ok((number >> 1) as i64 ^ -((number & 1) as i64))
    }

    pub(super) fn blob(&mut self) -> Result<Blob, DecodeError> {
        let number = self.number()?;
        if let Some(place) = number.checked_sub(1) {
            let known = usize::try_from(place).ok().and_then(|place| self.table.get(place));
            return known.cloned().ok_or(DecodeError("string table index out of range"));
        }
        let length = self.length()?;
        let blob = Blob::from(&self.bytes[self.at..self.at + length]);
        self.at += length;
        if self.table.len() < MAX_STRINGS {
            self.table.push(blob.clone());
        }
        Ok(blob)
    }

    /// Reads a length prefix. Each item takes at least one byte, so the length cannot exceed the remaining bytes.
    fn length(&mut self) -> Result<usize, DecodeError> {
        let length = self.number()?;
        let left = self.bytes.len() - self.at;
        let length = usize::try_from(length).ok().filter(|length| *length <= left);
        length.ok_or(DecodeError("a length prefix exceeds the size of the block"))
    }

    /// Runs `read` one nesting level deeper, enforcing the depth limit for nested transactions.
    pub(super) fn deeper<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(DecodeError("transactions are nested too deeply"));
        }
        let read = read(self);
        self.depth -= 1;
        read
    }
}

impl Pack for u64 {
    fn pack(&self, out: &mut Packer) {
        out.number(*self);
    }

    fn unpack(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
        from.number()
    }
}

impl Pack for i64 {
    fn pack(&self, out: &mut Packer) {
        out.signed(*self);
    }

    fn unpack(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
        from.signed()
    }
}

/// A boolean field takes no bytes: a field that is present is true.
impl Pack for bool {
    fn pack(&self, _: &mut Packer) {}

    fn unpack(_: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
        Ok(true)
    }
}

impl Pack for Blob {
    fn pack(&self, out: &mut Packer) {
        out.blob(self);
    }

    fn unpack(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
        from.blob()
    }
}

impl Pack for String {
    fn pack(&self, out: &mut Packer) {
        out.blob(&Blob::from(&self[..]));
    }

    fn unpack(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
        String::from_utf8(from.blob()?.to_vec())
            .map_err(|_| DecodeError("a string is not valid UTF-8"))
    }
}

/// An optional field that is present is `Some`.
impl<T: Pack> Pack for Option<T> {
    fn pack(&self, out: &mut Packer) {
        if let Some(value) = self {
            value.pack(out);
        }
    }

    fn unpack(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
        T::unpack(from).map(Some)
    }
}

/// A list item. Its encoding must take at least one byte.
pub(super) trait Item: Sized + PartialEq {
    fn pack_item(&self, out: &mut Packer);
    fn unpack_item(from: &mut Unpacker<'_>) -> Result<Self, DecodeError>;
}

impl<T: Item> Pack for Vec<T> {
    fn pack(&self, out: &mut Packer) {
        out.number(self.len() as u64);
        for item in self {
            item.pack_item(out);
        }
    }

    fn unpack(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
        let length = from.length()?;
        from.items += length as u64;
        if from.items > MOST_OBJECTS {
            return Err(DecodeError("too many list items in one record"));
        }
        // The length is untrusted, so cap the preallocation.
        let mut list = Vec::with_capacity(length.min(1024));
        for _ in 0..length {
            list.push(T::unpack_item(from)?);
        }
        Ok(list)
    }
}
