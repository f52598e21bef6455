//! Integration tests of `mettle-check`: its input formats, output and exports.

#![allow(clippy::wildcard_imports, reason = "clippy exempts tests only under libtest")]

#[macro_use]
extern crate mettle_testing;

mod bad_input;
mod command;
mod corpus;
mod etcd_reports;
mod export_round_trip;
mod follow_command;
mod foreign_formats;
mod format_table;
mod jepsen_files;
mod models;
mod page;
mod porcupine_strings;
mod record_order;
mod registers_by_key;
mod run_binary;
mod sabotage;
mod string_histories;
mod workloads;
#[path = "../../../tests/it/world/mod.rs"]
mod world;

fn main() -> std::process::ExitCode {
    mettle_testing::main()
}
