//! Lets a benchmark have a second name, which Cargo does not support.

use std::process::{Command, ExitCode};

/// Builds and runs another benchmark, with the arguments of this process.
pub fn run_benchmark(package: &str, name: &str) -> ExitCode {
    let status = Command::new(env!("CARGO"))
        .args(["bench", "--all-features", "--package", package, "--bench", name, "--"])
        .args(std::env::args().skip(1).filter(|it| it != "--bench"))
        .status()
        .expect("cannot start Cargo");
    if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
