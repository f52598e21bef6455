//! Tests of the generic harness and the libc seam, with small programs and systems that know nothing of either.
#![allow(clippy::unwrap_used, reason = "the helpers are test code too")]

mod cluster;
mod cluster_checks;
mod commands;
mod durability;
mod engine_checks;
mod escapes;
mod exits;
mod failed_syncs;
mod files;
mod program;
mod sockets;
mod store;
mod threads;
