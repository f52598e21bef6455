//! Runs one plan, from the members' start to convergence, and returns the outcome as plain data.
//!
//! Each run has its own process, and its runtime has a fresh thread, because thread-local state left by other code
//! would change the order of events.
//!
//! 1. The members boot, the clients and watchers start, and each fault waits for its time.
//! 2. When the plan's duration has elapsed, the clients stop and the faults are healed.
//! 3. The converge phase checks that the cluster recovers (`converge`).
//! 4. All members are killed, and the outcome is collected.
//!
//! Without `cfg(madsim)`, the members are real processes and the run takes wall-clock time (`processes`).
//!
//! A panic in a member ends the run. The outcome then contains everything up to the panic.

mod collect;
#[cfg(madsim)]
mod inspect;
#[cfg(madsim)]
mod isolated_leader;
#[cfg(not(madsim))]
mod processes;
#[cfg(madsim)]
mod replicas;
mod rpc_listing;
#[cfg(madsim)]
mod server_log;
#[cfg(madsim)]
mod status_poller;
#[cfg(all(test, madsim))]
mod tests;
#[cfg(madsim)]
mod thread;

#[cfg(not(madsim))]
pub(crate) use processes::run_with_ledger;
#[cfg(not(madsim))]
pub use processes::{run, run_with_flags};
#[cfg(madsim)]
pub(crate) use thread::run_with_ledger;
#[cfg(madsim)]
pub use thread::{RunOptions, run};
