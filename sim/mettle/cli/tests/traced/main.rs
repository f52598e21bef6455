//! Tests of the nodes that are processes of their own: isolated Rust nodes, and commands.
#![allow(clippy::unwrap_used, reason = "the helpers are test code too")]

#[macro_use]
extern crate mettle_testing;

mod builder;
mod commands;
mod compose;
mod coverage;
mod debugger;
mod engines;
mod evidence;
mod failures;
mod first_steps;
mod holds;
mod images;
mod interrupts;
mod nodes;
mod operators;
mod own_checkers;
mod programs;
mod project;
mod redis;
mod references;
mod routes;
mod shards;
mod snapshots;
mod suites;
mod support;
mod surroundings;
mod system_files;
mod toy;
mod verdicts;
mod verify;

fn main() -> std::process::ExitCode {
    mettle_testing::main()
}
