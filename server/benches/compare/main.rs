//! `mettled` beside a real etcd: processor time, latency and throughput of the same calls, as ratios.
//!
//! `cargo ci compare --peer PATH_TO_ETCD` runs this, and writes `server/BENCHMARKS.md`.

#![allow(clippy::unwrap_used, reason = "what is not expected ends the comparison")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command for people")]
#![allow(clippy::disallowed_methods, reason = "real processes take real time")]

#[cfg(not(madsim))]
#[path = "../members/mod.rs"]
mod members;
#[cfg(not(madsim))]
mod real;

fn main() {
    // In a simulated world there is no etcd.
    #[cfg(not(madsim))]
    real::compare_all();
}
