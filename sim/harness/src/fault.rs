//! Runs a planned fault.

use mettle_scenarios::plan::PlannedFault;

use crate::run_context::RunContext;

/// Runs one planned fault from its trigger until it is healed.
pub async fn run(run: RunContext, planned: PlannedFault) {
    mettle_cluster::action::run(run.inner(), (&planned).into()).await;
}

// Former paths, kept for compatibility.
#[doc(hidden)]
pub use mettle_cluster::context::ledger::{Effect, FaultLedger as Ledger, Span};
#[doc(hidden)]
pub use mettle_plans::target::{ClusterView as Field, ResolvedTarget as Struck};
