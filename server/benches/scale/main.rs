//! How far real `mettled` processes can be taken: many keys, large stores, watchers, long values, leases, connections.
//!
//! `cargo ci scale` runs this, and writes `server/SCALE.md`.

#![allow(clippy::unwrap_used, reason = "what is not expected ends a step, and its row says so")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command for people")]
#![allow(clippy::disallowed_methods, reason = "real processes take real time")]

#[cfg(not(madsim))]
#[path = "../members/mod.rs"]
mod members;
#[cfg(not(madsim))]
mod real;

fn main() {
    // In a simulated world there are no processes.
    #[cfg(not(madsim))]
    real::measure_all();
}
