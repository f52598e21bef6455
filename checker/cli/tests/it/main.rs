//! `mettle-check` as its users meet it: what it reads, says and writes.

#![allow(clippy::wildcard_imports, reason = "clippy allows them in tests, but knows only libtest")]

#[macro_use]
extern crate mettle_testing;

mod bad_input;
mod command;
mod corpus;
mod etcd_reports;
mod export_round_trip;
mod follow_command;
mod foreign_formats;
mod jepsen_files;
mod models;
mod page;
mod porcupine_strings;
mod program;
mod readme;
mod recording_lines;
mod registers_by_key;
mod sabotage;
mod string_histories;
#[path = "../../../tests/it/world/mod.rs"]
mod world;

fn main() -> std::process::ExitCode {
    mettle_testing::main()
}
