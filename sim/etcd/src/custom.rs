//! Simulation inputs supplied as Rust code: the system under test, and a test's own workload and invariants.

use std::fmt;
use std::sync::Arc;

use mettle_cluster::generator::Workloads;
use mettle_cluster::run::Subject;
use mettle_cluster::target::Target;
use mettle_cluster::verdict::invariant::Invariant;

use crate::system::{METTLE, Mettle, System};

/// Simulation inputs supplied as Rust code instead of in the serializable `Plan`. Defaults to Mettle's server alone.
#[derive(Clone)]
pub struct Custom {
    /// The system under test.
    pub system: Arc<dyn System>,
    /// Replaces the workload that the scenario generates.
    pub workloads: Option<Arc<Workloads>>,
    /// Invariants to check in addition to the built-in checks.
    pub invariants: Vec<Arc<dyn Invariant>>,
}

impl Custom {
    /// Returns whether the system under test is Mettle's server.
    pub fn is_mettle(&self) -> bool {
        self.system.name() == METTLE
    }

    /// Returns the system's name for reports. Replay needs the original test unless the name is exactly [`METTLE`].
    pub fn system_name(&self) -> String {
        let has_own_code = self.workloads.is_some() || !self.invariants.is_empty();
        let own = if has_own_code { ", with a test's own workload or invariants" } else { "" };
        self.system.name() + own
    }

    /// Returns the test's own workload and invariants, for a run on `target`.
    pub(crate) fn subject(&self, target: Arc<dyn Target>) -> Subject {
        Subject { target, workloads: self.workloads.clone(), invariants: self.invariants.clone() }
    }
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
