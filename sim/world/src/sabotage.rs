//! Sabotages: bugs planted in the simulator itself, to prove that its tests would notice them.
//!
//! A sabotage is one line at the mechanism that it breaks: `sabotaged!("no sector is torn")`. It exists only in builds
//! with `cfg(planted)`, and is off unless the environment variable [`VARIABLE`] names it.

use std::sync::OnceLock;

#[doc(hidden)]
pub use mettle_platform::hook::is_one_of;

/// The environment variable that enables sabotages: a comma-separated list of names.
pub const VARIABLE: &str = "METTLE_SABOTAGE";

/// The sabotages of this crate.
pub const NAMES: &[&str] = &[
    "isolation cuts one direction",
    "a cut loses no acknowledgement",
    "a power loss keeps nothing",
    "no sector is torn",
    "a sync takes effect at once",
];

/// Whether a sabotage is enabled. Constant `false` without `cfg(planted)`.
///
/// The name must be in `crate::sabotage::NAMES` of the calling crate.
#[macro_export]
#[allow(clippy::crate_in_macro_def, reason = "each crate has its own list of names")]
macro_rules! sabotaged {
    ($name:literal) => {{
        #[cfg(planted)]
        {
            const _: () = assert!(
                $crate::sabotage::is_one_of(crate::sabotage::NAMES, $name),
                "the name must be in sabotage::NAMES"
            );
            $crate::sabotage::enabled().iter().any(|name| name == $name)
        }
        #[cfg(not(planted))]
        {
            false
        }
    }};
}

/// The names in [`VARIABLE`] when this process first asked.
pub fn enabled() -> &'static [String] {
    static ENABLED: OnceLock<Vec<String>> = OnceLock::new();
    ENABLED.get_or_init(|| {
        let list = std::env::var(VARIABLE).unwrap_or_default();
        let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
        names.map(ToOwned::to_owned).collect()
    })
}
