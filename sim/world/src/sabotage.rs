//! Sabotages: deliberate bugs in the simulator itself, which prove that its tests would detect them.
//!
//! A sabotage is a one-line check in the mechanism that it breaks: `sabotaged!("no sector is torn")`. It exists only
//! in builds with `cfg(madsim)`, and is disabled unless the environment variable [`VARIABLE`] names it.

use std::sync::OnceLock;

#[cfg(feature = "platform")]
#[doc(hidden)]
pub use mettle_platform::hook::is_one_of;

/// The environment variable that enables deliberate simulator bugs: a comma-separated list of their names.
pub const VARIABLE: &str = "METTLE_SABOTAGE";

/// Names of the deliberate simulator bugs in this crate and in `mettle-plans`.
pub const NAMES: &[&str] = &[
    "clients have the usual mix",
    "isolation cuts one direction",
    "a cut loses no acknowledgement",
    "a power loss keeps nothing",
    "no sector is torn",
    "a sync takes effect at once",
];

/// Evaluates to whether the named deliberate simulator bug is enabled. Always `false` without `cfg(madsim)`.
///
/// The name must be in `crate::sabotage::NAMES` of the calling crate.
#[macro_export]
#[allow(clippy::crate_in_macro_def, reason = "each crate has its own list of names")]
macro_rules! sabotaged {
    ($name:literal) => {{
        #[cfg(madsim)]
        {
            const _: () = assert!(
                $crate::sabotage::is_one_of(crate::sabotage::NAMES, $name),
                "the name must be in sabotage::NAMES"
            );
            $crate::sabotage::enabled().iter().any(|name| name == $name)
        }
        #[cfg(not(madsim))]
        {
            false
        }
    }};
}

/// Returns the names listed in [`VARIABLE`], which is read once per process.
pub fn enabled() -> &'static [String] {
    static ENABLED: OnceLock<Vec<String>> = OnceLock::new();
    ENABLED.get_or_init(|| {
        let list = std::env::var(VARIABLE).unwrap_or_default();
        let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
        names.map(ToOwned::to_owned).collect()
    })
}
