//! Runs one plan, from the members' start to convergence, and returns the outcome as plain data.
//!
//! Without `cfg(madsim)`, the members are real processes and the run takes wall-clock time. A panic in a simulated
//! member ends the run. The outcome then contains everything up to the panic.

use mettle_cluster::outcome::Outcome;
use mettle_cluster::run::Options;
use mettle_scenarios::Plan;
use mettle_world::trace::Trace;
#[cfg(not(madsim))]
use {
    mettle_cluster::error::HarnessError,
    mettle_cluster::target::real::{Real, Server, Servers},
    std::io,
};

use crate::custom::Custom;
use crate::targets;

/// Options for running a plan. Only `fork` and `custom` may affect the events of the run.
#[cfg(madsim)]
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// Filter for the server log lines to print to standard error.
    pub log: Option<String>,
    /// The event trace. The caller can read its latest lines while the run is in progress.
    pub trace: Trace,
    /// Whether to collect data for a report: the server log, and a recording of the workload if the plan has none.
    pub tape: bool,
    /// Switches to alternative random streams partway through the run.
    pub fork: Option<mettle_world::stream::Fork>,
    /// The system under test, and any custom workload and invariants.
    pub custom: Custom,
}

/// Runs a plan. Call it at most once per process, because the server's hook can be set only once.
#[cfg(madsim)]
pub fn run(plan: &Plan, options: RunOptions) -> Outcome {
    let RunOptions { log, trace, tape, fork, custom } = options;
    let subject = custom.subject(targets::implied(&custom));
    let options = Options { log, is_reported: tape, fork, ..Options::new(subject, trace) };
    mettle_cluster::run::simulate(&plan.into(), options).0
}

/// Runs a plan on real server processes, and kills them at the end.
///
/// The calling thread must outlive the run, because the kernel kills the members when that thread exits.
#[cfg(not(madsim))]
pub fn run(plan: &Plan, custom: Custom, server: Server, trace: Trace) -> io::Result<Outcome> {
    run_with_flags(plan, custom, server, Vec::new(), trace)
}

/// Like [`run`], with extra flags for each member.
#[cfg(not(madsim))]
pub fn run_with_flags(
    plan: &Plan,
    custom: Custom,
    server: Server,
    flags: Vec<String>,
    trace: Trace,
) -> io::Result<Outcome> {
    let Server { program, data } = server;
    let real = Real { servers: Servers::Started { program, flags, data }, promises: true };
    let subject = custom.subject(targets::choose(&custom, None, Some(real)));
    match mettle_cluster::run::on_real_servers(&plan.into(), Options::new(subject, trace), None) {
        Ok((outcome, _)) => Ok(outcome),
        Err(HarnessError::NoCluster { cause }) => Err(cause),
        Err(error) => Err(io::Error::other(error.to_string())),
    }
}

#[cfg(all(test, madsim))]
mod tests;
