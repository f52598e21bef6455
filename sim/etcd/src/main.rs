//! Entry point of the `mettle-sim` binary, which is `cargo sim` in a checkout.

use std::process::ExitCode;

use mettle_world::memory::Counting;

/// With mimalloc, a run uses about 20% less CPU time than with glibc's allocator.
#[global_allocator]
static ALLOCATOR: Counting<mimalloc::MiMalloc> = Counting(mimalloc::MiMalloc);

fn main() -> ExitCode {
    mettle_sim::cli::main()
}
