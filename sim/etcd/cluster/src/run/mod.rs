//! Runs one plan, from the members' start to convergence, and returns the outcome as plain data.
//!
//! Each run has its own process, and its runtime has a fresh thread, because thread-local state left by other code
//! would change the order of events.
//!
//! 1. The members boot, the clients and watchers start, and each fault waits for its time.
//! 2. When the plan's duration has elapsed, the clients stop and the faults are healed.
//! 3. The [phases](crate::phase) check that the cluster recovers, and test it further.
//! 4. All members are killed, and the outcome is collected.
//!
//! Without `cfg(madsim)`, the members are real processes and the run takes wall-clock time (`processes`).
//!
//! A panic in a member ends the run. The outcome then contains everything up to the panic.

pub mod child;
mod collect;
#[cfg(madsim)]
mod divergence;
#[cfg(not(madsim))]
mod endpoints;
#[cfg(madsim)]
mod inspect;
#[cfg(madsim)]
mod isolated_leader;
#[cfg(not(madsim))]
mod processes;
#[cfg(madsim)]
mod quota;
#[cfg(madsim)]
mod replicas;
mod rpc_listing;
pub mod snapshot;
#[cfg(madsim)]
mod status_poller;
#[cfg(madsim)]
mod thread;
#[cfg(madsim)]
mod wal_checks;

use std::sync::Arc;

use mettle_world::stream::Fork;
use mettle_world::trace::Trace;

use crate::generator::Workloads;
use crate::target::Target;
use crate::verdict::invariant::Invariant;
#[cfg(not(madsim))]
pub use processes::on_real_servers;
#[cfg(madsim)]
pub use thread::simulate;

/// The inputs of a run that are code, and so cannot be part of its plan.
#[derive(Clone)]
pub struct Subject {
    /// The server under test.
    pub target: Arc<dyn Target>,
    /// Replaces the workload that the scenario generates.
    pub workloads: Option<Arc<Workloads>>,
    /// Invariants to check in addition to the built-in checks.
    pub invariants: Vec<Arc<dyn Invariant>>,
}

/// How to run a plan. Only `subject` and `fork` may affect the events of the run.
pub struct Options {
    /// What is tested.
    pub subject: Subject,
    /// The event trace. The caller can read its latest lines while the run is in progress.
    pub trace: Trace,
    /// Filter for the server log lines to print to standard error.
    pub log: Option<String>,
    /// Whether to collect data for a report: the server log, and a recording of the workload if the plan has none.
    pub is_reported: bool,
    /// Switches to alternative random streams partway through the run.
    pub fork: Option<Fork>,
    /// Turns the run into a snapshot.
    pub snapshot: Option<snapshot::Request>,
    /// The directory that gets the members' files when a simulated run ends or stops.
    pub export: Option<std::path::PathBuf>,
    /// The core file that is wanted when the run stops.
    pub core: Option<mettle_debugger::Request>,
}

impl Options {
    /// Returns the options of a run without a log or a report.
    pub fn new(subject: Subject, trace: Trace) -> Options {
        Options {
            subject,
            trace,
            log: None,
            is_reported: false,
            fork: None,
            snapshot: None,
            export: None,
            core: None,
        }
    }
}
