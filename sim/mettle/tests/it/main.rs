//! Tests of the generic harness and the libc seam, with small programs and systems that know nothing of either.
#![allow(clippy::unwrap_used, reason = "the helpers are test code too")]

mod cluster;
mod commands;
mod durability;
mod escapes;
mod files;
mod program;
mod sockets;
mod threads;
