//! What no plan can say of a run: whose members they are, and what a test brings of its own.

use std::fmt;
use std::sync::Arc;

use crate::invariant::Invariant;
use crate::system::{METTLE, Mettle, System};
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
    /// Holds another system to Mettle's availability rules too.
    pub service_rules: bool,
}

impl Custom {
    /// Whether the members are Mettle's own server.
    pub fn is_mettle(&self) -> bool {
        self.system.name() == METTLE
    }

    /// What a report calls the system. Only a report of plain [`METTLE`] can be replayed without its test.
    pub fn system_name(&self) -> String {
        let has_own_code = self.workloads.is_some() || !self.invariants.is_empty();
        let own = if has_own_code { ", with a test's own workload or invariants" } else { "" };
        self.system.name() + own
    }
}

impl Default for Custom {
    fn default() -> Custom {
        Custom {
            system: Arc::new(Mettle),
            workloads: None,
            invariants: Vec::new(),
            service_rules: false,
        }
    }
}

impl fmt::Debug for Custom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Custom").finish_non_exhaustive()
    }
}
