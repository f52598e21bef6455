//! Keys and values. A plan holds only their numbers and lengths, from which the bytes follow.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A value begins with its number and its length.
pub(super) const HEADER_BYTES: usize = 16;
pub(super) const VALUE_BYTES_MAX: usize = 64 << 20;

/// A value is made of pieces of [`NOISE`], because copying is fast even in a debug build.
const PIECE_BYTES: usize = 512;
static NOISE: [[u8; 8]; 8192] = {
    let (mut words, mut index) = ([[0; 8]; 8192], 0);
    while index < words.len() {
        words[index] = mix(index as u64).to_le_bytes();
        index += 1;
    }
    words
};

/// One step of `SplitMix64`.
const fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ number >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ number >> 31
}

/// A key. Keys have the same order as their bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key(pub(super) u16);

impl Key {
    /// Returns the key's bytes, which are ASCII, such as `k00007`.
    pub fn bytes(self) -> Vec<u8> {
        format!("k{:05}", self.0).into_bytes()
    }

    pub(super) fn parse(bytes: &[u8]) -> Result<Key, String> {
        let number = bytes.get(1..).and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        number.map(Key).filter(|key| key.bytes() == bytes).ok_or_else(|| {
            format!("no client wrote the key {}", bytes[..bytes.len().min(32)].escape_ascii())
        })
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "k{}", self.0)
    }
}

/// A value. No two writes of a run have the same one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "(u64, usize)")]
pub struct Value(pub(super) u64, pub(super) usize);

impl Value {
    /// Returns the value's bytes.
    pub fn bytes(self) -> Vec<u8> {
        let (Value(number, len), noise) = (self, NOISE.as_flattened());
        let (mut bytes, mut random) = (Vec::with_capacity(len), number);
        bytes.extend_from_slice([number, len as u64].map(u64::to_le_bytes).as_flattened());
        while bytes.len() < len {
            random = mix(random);
            let start = random as usize % (noise.len() - PIECE_BYTES);
            bytes.extend_from_slice(&noise[start..start + PIECE_BYTES.min(len - bytes.len())]);
        }
        bytes
    }

    pub(super) fn parse(bytes: &[u8]) -> Result<Value, String> {
        let value = match bytes.as_chunks().0 {
            [number, len, ..] if u64::from_le_bytes(*len) == bytes.len() as u64 => {
                Value(u64::from_le_bytes(*number), bytes.len())
            }
            _ => return Err(format!("no client wrote this value of {} bytes", bytes.len())),
        };
        let written = value.bytes();
        if written == bytes {
            return Ok(value);
        }
        let intact = written.iter().zip(bytes).take_while(|(a, b)| a == b).count();
        Err(format!("{value:?} differs at byte {intact}"))
    }
}

/// Converts a number and a length.
impl TryFrom<(u64, usize)> for Value {
    type Error = String;

    fn try_from((number, len): (u64, usize)) -> Result<Value, String> {
        if (HEADER_BYTES..=VALUE_BYTES_MAX).contains(&len) {
            return Ok(Value(number, len));
        }
        Err(format!("a value has {HEADER_BYTES} to {VALUE_BYTES_MAX} bytes, not {len}"))
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v{} ({} B)", self.0, self.1)
    }
}
