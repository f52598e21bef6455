//! A deterministic simulated world: network, disk, clock, keyed random streams and the event trace.
//!
//! The network, the disk and the clock are plain state machines that take the current time as an argument. Thin
//! adapters, built only with `cfg(madsim)`, present them as a `mettle_platform::Platform`; `mettle-libc` presents
//! them as Linux system calls. This crate does not depend on etcd's API or on Mettle's server.

pub mod clock;
pub mod disk;
#[cfg(madsim)]
pub mod environment;
pub mod host;
pub mod member;
pub mod memory;
pub mod net;
pub mod sabotage;
#[cfg(feature = "scenarios")]
mod scenarios;
pub mod stream;
pub mod trace;
