//! Runs a planned fault.

pub use crate::actions::run;

// Former paths, kept for compatibility.
#[doc(hidden)]
pub use crate::{
    effects::{Effect, Ledger, Span},
    target::{ClusterView as Field, ResolvedTarget as Struck},
};
