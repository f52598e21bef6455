//! The observer: checks invariants during a run, from the events that members report and the bytes on their disks.
//!
//! It also counts probes, enables planted bugs, and triggers faults that wait for a probe.
//!
//! All members report through the server's one static hook, and the task being polled identifies the member. Reports
//! from a member that was killed in the middle of a poll are ignored, since the rest of that poll can affect neither
//! disk nor network.
//!
//! This crate must not depend on the server, so that an edit there does not rebuild it.
#![doc(hidden)]

pub mod bulk;
pub mod check;
pub mod core_cases;
#[cfg(test)]
mod fixture;
pub mod model;
#[cfg(madsim)]
pub mod observer;
#[cfg(test)]
mod pages;
#[cfg(any(madsim, test))]
#[cfg_attr(not(madsim), allow(dead_code, unreachable_pub, reason = "only simulated runs use it"))]
pub mod recovery;
pub mod rules;
pub mod sabotage;
#[cfg(madsim)]
pub mod server_log;
pub mod spec;
pub mod status;
pub mod violation;
pub mod wait;
pub mod wal;
