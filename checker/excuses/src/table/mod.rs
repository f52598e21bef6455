//! Every excuse. `docs/reference/excuses.md` is generated from this table.
//!
//! To add one, give it the narrowest scope that its cause explains, and name a test of the check that uses it. The test
//! must mention the entry, and show that a failure just outside the scope is not excused.

/// Declares the entries of one group, and `GROUP`, which lists them. An entry's comment is its cause.
macro_rules! excuses {
    ($(
        $(#[doc = $cause:literal])+
        $constant:ident: $name:literal, $members:ident, $interval:ident, $errors:expr,
        $(releases $releases:expr,)?
        test $file:literal $test:ident;
    )+) => {
        $(
            $(#[doc = $cause])+
            pub const $constant: $crate::scope::Excuse = $crate::scope::Excuse {
                name: $name,
                cause: concat!($($cause),+).trim_ascii(),
                members: $crate::scope::Members::$members,
                interval: $crate::scope::Interval::$interval,
                errors: &$errors,
                releases: excuses!(@optional $($releases)?),
                test: ($file, stringify!($test)),
            };
        )+

        pub(super) const GROUP: &[$crate::scope::Excuse] = &[$($constant),+];
    };
    (@optional) => { None };
    (@optional $value:expr) => { Some(&$value) };
}

mod availability;
mod cluster;
mod epochs;
mod exits;
mod history;
mod members;
mod programs;

pub use availability::*;
pub use cluster::*;
pub use epochs::*;
pub use exits::*;
pub use history::*;
pub use members::*;
pub use programs::*;

/// The entries, under the headings of the page.
pub const GROUPS: &[(&str, &[crate::scope::Excuse])] = &[
    ("Checks of a history", history::GROUP),
    ("Changes of history", epochs::GROUP),
    ("Checks of availability", availability::GROUP),
    ("Checks of the members' events and disks", members::GROUP),
    ("Checks by clients and the operator", cluster::GROUP),
    ("Exits", exits::GROUP),
    ("Calls in the `mettle` crate", programs::GROUP),
];
