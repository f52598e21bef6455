//! `[traffic.values]`: the size and content of values.

use serde::{Deserialize, Serialize};

use crate::error::LoadError;
use crate::reader::Keys;
use crate::settings::settings;
use crate::time::Draw;

/// The maximum size of a value: 1 MiB.
pub const LONGEST_VALUE: u64 = 1 << 20;

settings! {
    /// The size and content of values.
    ///
    /// A size is drawn log-uniformly between `least` and `most`. Each value starts with a unique name, except an empty or a
    /// repeated one.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(
        default,
        deny_unknown_fields,
        bound(
            serialize = "T::Number: Serialize",
            deserialize = "T::Number: Deserialize<'de>, Values<T>: Default"
        )
    )]
    pub struct Values<T> {
        /// Minimum size of a value.
        least: T::Number = bytes(0..=LONGEST_VALUE, 0),
        /// Maximum size of a value; with 0, a value is only its unique name.
        most: T::Number = bytes(0..=LONGEST_VALUE, 0),
        /// Chance in 1000 that a value is larger than `most`, up to 1 MiB.
        large_permille: T::Number = chance(0),
        /// Chance in 1000 that a value is binary rather than text.
        binary_permille: T::Number = chance(0),
        /// Chance in 1000 that a value is one of a few that are written repeatedly.
        repeated_permille: T::Number = chance(0),
    }
}

impl Values<Draw> {
    /// Reads the table, and rejects it if a seed could draw `least` above `most`.
    pub(super) fn read(keys: &mut Keys<'_>) -> Result<Values<Draw>, LoadError> {
        let values = Values::read_keys(keys)?;
        match keys.written() {
            Some(section) if values.least.most() > values.most.least() => Err(section
                .complain("least", "`least` can be greater than `most`")
                .remedy("lower `least` or raise `most`")
                .into()),
            _ => Ok(values),
        }
    }
}
