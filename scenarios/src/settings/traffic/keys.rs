//! `[traffic.key_space]`: the shape of keys, and their skew.

use serde::{Deserialize, Serialize};

use crate::number::Spread;
use crate::settings::{Drawn, Keyed, Random, settings};

settings! {
    /// The shape of keys, and their skew.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(
        default,
        deny_unknown_fields,
        bound(
            serialize = "T::Number: Serialize, T::Choice<KeyShape>: Serialize",
            deserialize = "T::Number: Deserialize<'de>, T::Choice<KeyShape>: Deserialize<'de>, \
                           KeySpace<T>: Default"
        )
    )]
    pub struct KeySpace<T> {
        /// The form of the keys' names: `k0007`, prefixes of each other, or arbitrary bytes.
        shape: T::Choice<KeyShape> = word(&WORDS, Some(KeyShape::Plain)),
        /// Number of hot keys.
        hot_keys: T::Number = choice(1..=10_000, 1, Spread::Wide),
        /// Chance in 1000 that an operation uses a hot key.
        hot_permille: T::Number = chance(0),
    }
}

/// The mapping from a key's number to its name. It preserves the sort order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeyShape {
    /// Names such as `k0007`.
    Plain,
    /// Names that are prefixes of each other: `k0007`, `k0007/a`, `k0007/a/b`.
    Nested,
    /// Arbitrary bytes, with `\0` and `\xff` at the ends of names and of the key space.
    Binary,
}

const SHAPES: [KeyShape; 3] = [KeyShape::Plain, KeyShape::Nested, KeyShape::Binary];

const WORDS: [(&str, Option<KeyShape>); 4] = [
    ("any", None),
    ("plain", Some(KeyShape::Plain)),
    ("nested", Some(KeyShape::Nested)),
    ("binary", Some(KeyShape::Binary)),
];

impl Drawn<KeyShape> for Option<KeyShape> {
    fn drawn(&self, key: &'static str, _: &mut impl Random, keyed: &mut impl Keyed) -> KeyShape {
        self.unwrap_or_else(|| {
            let number = keyed.between(key, 0, SHAPES.len() as u64 - 1);
            keyed.drawn(key, number);
            SHAPES[number as usize]
        })
    }
}
