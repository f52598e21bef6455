//! The server as a program of the real world: what it makes of its files, and what clients get from it.

// The simulated build has no real processes, and only lints this target.
#![cfg_attr(madsim, no_main)]
#![cfg(not(madsim))]
#![allow(clippy::unwrap_used, reason = "what a test does not expect ends it")]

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
