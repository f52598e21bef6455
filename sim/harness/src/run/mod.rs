//! Runs one plan from its first member's start to convergence, and hands back plain values.
//!
//! A run has a process of its own, and the runtime a thread of its own: thread-local state left by
//! other code would change the order of events.
//!
//! 1. Members boot, clients and watchers begin, each fault waits for its time.
//! 2. When the plan's duration is over, clients stop and faults are undone.
//! 3. The converge phase asks whether the cluster is whole again (`converge`).
//! 4. Every member is ended, and the outcome leaves the thread.
//!
//! In a plain build the members are real processes, and the run takes real time (`processes`).
//!
//! A panic in a member's code ends the run; the outcome then holds everything up to the panic.

mod choices;
mod clients;
mod deeds;
mod listed;
#[cfg(madsim)]
mod maintenance;
#[cfg(madsim)]
mod office;
mod operate;
#[cfg(madsim)]
mod other_forms;
#[cfg(not(madsim))]
mod processes;
#[cfg(madsim)]
mod questions;
#[cfg(madsim)]
mod retention;
#[cfg(madsim)]
mod server_log;
mod starts;
#[cfg(madsim)]
mod still;
#[cfg(all(test, madsim))]
mod tests;
#[cfg(madsim)]
mod thread;
mod watchers;
#[cfg(madsim)]
mod wrong_questions;

#[cfg(not(madsim))]
pub use processes::{run, run_with_flags};
#[cfg(madsim)]
pub use thread::{RunOptions, run};
