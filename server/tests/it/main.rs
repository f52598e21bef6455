//! Integration tests of the server on a real network and file system, both in process and as `mettled` processes.

// The simulator build cannot run real processes, so it only lints this target.
#![cfg_attr(madsim, no_main)]
#![cfg(not(madsim))]
#![allow(clippy::unwrap_used, reason = "an unexpected error fails the test")]

#[macro_use]
extern crate mettle_testing;

mod boot;
mod etcdctl;
mod gateway;
mod gzip;
mod health;
mod help;
mod introductions;
mod panics;
mod planted;
mod ports;
mod ranges;
mod reflection;
mod renewals;
mod rot;
mod rpcs;
mod stop;
mod strangers;
mod tasks;
mod trio;
mod versions;

fn main() -> std::process::ExitCode {
    mettle_testing::main()
}
