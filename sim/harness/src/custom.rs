//! What no plan can say of a run: whose members they are, and what a test brings of its own.

use std::fmt;
use std::sync::Arc;

use crate::invariant::Invariant;
use crate::system::{Mettle, System};
use crate::workload::Workloads;

/// The parts of a run that are code; by default Mettle's own server and nothing else.
#[derive(Clone)]
pub struct Custom {
    /// The members.
    pub system: Arc<dyn System>,
    /// What clients do instead of what the scenario draws.
    pub workloads: Option<Arc<Workloads>>,
    /// What must hold beside what the judges ask for.
    pub invariants: Vec<Arc<dyn Invariant>>,
}

impl Default for Custom {
    fn default() -> Custom {
        Custom { system: Arc::new(Mettle), workloads: None, invariants: Vec::new() }
    }
}

impl fmt::Debug for Custom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Custom").finish_non_exhaustive()
    }
}
