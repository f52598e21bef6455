//! Connects the macros to the simulator, and lists their sites.

use std::fmt;
use std::sync::OnceLock;

#[cfg(feature = "simulation")]
pub use inventory::submit as register;

#[cfg(not(feature = "simulation"))]
pub use crate::__ignore as register;

/// The macro of a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Kind {
    Sometimes,
    Always,
    Probe,
    Buggify,
}

/// One use of a macro.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Site {
    pub kind: Kind,
    pub name: &'static str,
    /// The file and the line.
    pub place: &'static str,
}

impl Site {
    pub const fn new(kind: Kind, name: &'static str, place: &'static str) -> Site {
        Site { kind, name, place }
    }
}

impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Site { kind, name, place } = self;
        write!(f, "{} {name:?} at {place}", format!("{kind:?}").to_lowercase())
    }
}

#[cfg(feature = "simulation")]
inventory::collect!(Site);

/// Returns all sites that are linked into the program.
#[cfg(feature = "simulation")]
pub fn sites() -> std::collections::BTreeSet<Site> {
    inventory::iter::<Site>().copied().collect()
}

/// Receives the calls of the macros.
pub trait Simulator: Send + Sync {
    fn simulates_this_thread(&self) -> bool;
    /// Reports a probe, or a condition that is true.
    fn reached(&self, site: Site);
    fn violated(&self, site: Site, message: &str);
    fn buggify(&self, site: Site, probability: f64) -> bool;
}

static SIMULATOR: OnceLock<Box<dyn Simulator>> = OnceLock::new();

pub fn install(simulator: Box<dyn Simulator>) {
    assert!(SIMULATOR.set(simulator).is_ok(), "a process can run only one simulation");
}

/// Returns the simulator of the calling thread.
#[inline]
pub fn simulator() -> Option<&'static dyn Simulator> {
    if cfg!(feature = "simulation") {
        SIMULATOR.get().map(Box::as_ref).filter(|it| it.simulates_this_thread())
    } else {
        None
    }
}

#[doc(hidden)]
#[macro_export]
macro_rules! __site {
    ($kind:ident, $name:expr) => {{
        const METTLE_SITE: $crate::hook::Site = $crate::hook::Site::new(
            $crate::hook::Kind::$kind,
            $name,
            ::core::concat!(::core::file!(), ":", ::core::line!()),
        );
        $crate::hook::register! { METTLE_SITE }
        METTLE_SITE
    }};
}

#[doc(hidden)]
#[macro_export]
macro_rules! __ignore {
    ($site:expr) => {};
}
