//! Benchmarks `mettled` against etcd: CPU time, latency and throughput under the same workloads.
//!
//! `cargo ci compare --peer PATH_TO_ETCD` runs it and writes `docs/reference/benchmarks.md`.

#![allow(clippy::unwrap_used, reason = "an unexpected error aborts the benchmark")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command-line tool")]
#![allow(clippy::disallowed_methods, reason = "real processes need the real clock")]

#[cfg(not(madsim))]
#[path = "../members/mod.rs"]
mod members;
#[cfg(not(madsim))]
mod real;

fn main() {
    // The simulator build cannot run real processes.
    #[cfg(not(madsim))]
    real::compare_all();
}
