//! Cluster and client helpers shared by the `compare` and `scale` benchmarks.

#![allow(dead_code, reason = "each benchmark uses only some of the helpers")]

pub(crate) mod calls;
pub(crate) mod cluster;
pub(crate) mod data;
pub(crate) mod latencies;
#[path = "../../tests/it/ports.rs"]
pub(crate) mod ports;
pub(crate) mod process;
pub(crate) mod watching;
