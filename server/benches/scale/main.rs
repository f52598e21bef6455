//! Scale tests of real `mettled` processes: many keys, watchers, leases and connections, and large stores and values.
//!
//! `cargo ci scale` runs them and writes `docs/reference/scale.md`.

#![allow(clippy::unwrap_used, reason = "a panic fails one step and is reported in its row")]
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
    real::measure_all();
}
