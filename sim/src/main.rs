//! Entry point of the `mettle-sim` binary, which is `cargo sim` in a checkout.

use std::process::ExitCode;

/// With mimalloc, a run uses about 20% less CPU time than with glibc's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    mettle_sim::cli::main()
}
