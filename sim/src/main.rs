//! `mettle-sim`; `cargo sim` in a checkout.

use std::process::ExitCode;

/// A run takes a fifth less of the processor than with glibc's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    mettle_sim::cli::main()
}
