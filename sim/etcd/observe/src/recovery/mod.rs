//! Checks recovery without waiting for a crash: opens copies of what a power loss would leave of a member's files.
//!
//! A copy is opened within the member's call of the hook. It uses no task, timer or shared random stream, and its own
//! reports are ignored, so the run's events stay the same.

mod budget;
#[cfg(madsim)]
mod copies;
mod expected_log;
mod expected_state;
#[cfg(madsim)]
mod memory_disk;
#[cfg(madsim)]
mod restart;
#[cfg(madsim)]
mod server;

#[cfg(madsim)]
pub use {
    copies::PROBES,
    expected_log::Log,
    server::{OpenState, OpenWal, Owner, Reconciled, Recovery},
};
#[cfg(madsim)]
pub(crate) use {
    copies::{Copies, Moment, Source},
    restart::{is_in_copy, on_copy_event},
};
