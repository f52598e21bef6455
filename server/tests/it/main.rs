//! Integration tests of the server on a real network and file system, both in process and as `mettled` processes.

// The simulator build cannot run real processes, so it only lints this target.
#![cfg_attr(madsim, no_main)]
#![cfg(not(madsim))]
#![allow(clippy::unwrap_used, reason = "an unexpected error fails the test")]

#[macro_use]
extern crate mettle_testing;

mod boot;
mod corruption;
mod etcdctl;
mod gateway;
mod gzip;
mod health;
mod help;
mod mock_peer;
mod panics;
mod peer_greeting;
mod peer_registration;
mod planted;
mod ports;
mod ranges;
mod reflection;
mod renewals;
mod restore;
mod rpcs;
mod stop;
mod tasks;
mod three_members;
mod versions;

fn main() -> std::process::ExitCode {
    mettle_testing::main()
}
