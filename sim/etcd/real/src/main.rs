//! `mettle-real`: the etcd harness built without `cfg(madsim)`, so that its members are real processes.

use std::process::ExitCode;

use clap::Parser;
use mettle_cluster::error::EXIT_HARNESS;
use mettle_sim::{ChildArgs, Custom, child};

/// Drives real server processes. `mettle-sim real` starts it; there is no need to run it yourself.
#[derive(Parser)]
#[command(version)]
enum Command {
    /// Run the plan on standard input
    Child(ChildArgs),
}

#[allow(clippy::print_stderr, reason = "the parent process forwards standard error")]
fn main() -> ExitCode {
    mettle_build::this_build!().set_current();
    let Command::Child(args) = Command::parse();
    if cfg!(madsim) {
        eprintln!(
            "error: mettle-real must be built without cfg(madsim); reinstall it with RUSTFLAGS unset"
        );
        return ExitCode::from(EXIT_HARNESS);
    }
    ExitCode::from(child(&args, &Custom::default()).unwrap_or_else(|error| {
        eprintln!("error: {error}");
        EXIT_HARNESS
    }))
}
