//! Real members and their clients, for the benchmarks `compare` and `scale`.

#![allow(dead_code, reason = "each of the two benchmarks needs a part")]

pub(crate) mod calls;
pub(crate) mod cluster;
pub(crate) mod data;
pub(crate) mod latencies;
#[path = "../../tests/it/ports.rs"]
mod ports;
pub(crate) mod process;
pub(crate) mod watching;
