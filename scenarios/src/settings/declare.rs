//! A macro that declares each setting once: its field, key, default, limits, random distribution and documentation.

use super::{Keyed, Random};
use crate::number::Number;
use crate::time::Draw;

/// Declares a table of settings.
///
/// A line `field as "key": Type = reader(arguments) => draw,` reads the key with the method `reader` of
/// [`Keys`](crate::reader::Keys). Without `as`, the key is the field's name. Without `=>`, the value's type determines
/// how it is [drawn](Drawn). The field's doc comment goes into the schema and the reference page.
///
/// Times are drawn from one random stream in declaration order, so add new ones last to keep existing seeds stable.
macro_rules! settings {
    ($(#[$meta:meta])* pub struct $name:ident $(<$value:ident>)? {$(
        $(#[doc = $doc:literal])+ $(#[serde $serde:tt])?
        $field:ident $(as $key:literal)?: $type:ty = $read:ident($($argument:expr),*) $(=> $draw:path)?,
    )*}) => {
        $(#[$meta])*
        pub struct $name $(<$value: $crate::settings::Value = u64>)? {
            $($(#[doc = $doc])+ $(#[serde $serde])? pub $field: $type,)*
        }

        impl settings!(@in_scenario $name $($value)?) {
            /// Reads every key, without the checks that span several keys.
            pub(crate) fn read_keys(keys: &mut $crate::reader::Keys<'_>) -> Result<Self, $crate::LoadError> {
                Ok(Self {$($field: {
                    let key = [$($key,)? stringify!($field)][0];
                    let value = keys.$read(key $(, $argument)*)?;
                    keys.describe(key, concat!($($doc),+));
                    value
                },)*})
            }
        }

        settings!(@draws $name $($value)? { $($field [$($key)?] [$($draw)?])* });
    };
    (@in_scenario $name:ident) => { $name };
    (@in_scenario $name:ident $value:ident) => { $name<$crate::time::Draw> };
    (@draws $name:ident $fields:tt) => {};
    (@draws $name:ident $value:ident { $($field:ident [$($key:literal)?] [$($draw:path)?])* }) => {
        impl $crate::settings::Drawn<$name> for $name<$crate::time::Draw> {
            fn drawn(&self, _: &'static str, random: &mut impl $crate::settings::Random, keyed: &mut impl $crate::settings::Keyed) -> $name {
                $name {$(
                    $field: settings!(@draw self.$field, [$($key,)? stringify!($field)][0], random, keyed $(, $draw)?),
                )*}
            }
        }

        impl Default for $name<$crate::time::Draw> {
            fn default() -> Self {
                $crate::reader::Keys::defaults(Self::read_keys)
            }
        }
    };
    (@draw $value:expr, $key:expr, $random:ident, $keyed:ident) => {
        $crate::settings::Drawn::drawn(&$value, $key, $random, $keyed)
    };
    (@draw $value:expr, $key:expr, $random:ident, $keyed:ident, $draw:path) => { $draw($value, $random) };
}

pub(crate) use settings;

/// Converts a scenario's setting, which may be a range, into a plan's concrete value `P`.
pub(crate) trait Drawn<P> {
    /// Picks the value. A time is drawn from `random`, and a number from the stream for `key` in `keyed`.
    fn drawn(&self, key: &'static str, random: &mut impl Random, keyed: &mut impl Keyed) -> P;
}

impl Drawn<u64> for Number {
    fn drawn(&self, key: &'static str, _: &mut impl Random, keyed: &mut impl Keyed) -> u64 {
        self.draw(key, keyed)
    }
}

impl Drawn<u32> for Number {
    fn drawn(&self, key: &'static str, _: &mut impl Random, keyed: &mut impl Keyed) -> u32 {
        self.draw_count(key, keyed)
    }
}

impl Drawn<u64> for Draw {
    fn drawn(&self, _: &'static str, random: &mut impl Random, _: &mut impl Keyed) -> u64 {
        self.draw(random)
    }
}

impl Drawn<bool> for bool {
    fn drawn(&self, _: &'static str, _: &mut impl Random, _: &mut impl Keyed) -> bool {
        *self
    }
}
