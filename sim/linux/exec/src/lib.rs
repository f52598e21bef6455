//! Runs unmodified Linux executables in Mettle's simulated world.
//!
//! The caller owns the network, the disks and the time. [`Machines::spawn`] starts a [`Command`] on a host, and returns
//! a [`Process`]: a future that runs the program and its children while it is polled. `mettle-ptrace` stops the program at each system
//! call, and `mettle-kernel` serves the call.
//!
//! This is a test tool for trusted programs, not a sandbox. It exists only for other Mettle crates, and is empty except
//! on x86-64 Linux.
#![doc(hidden)]
#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]

mod breakpoints;
mod bytecode;
mod channel;
mod command;
mod coverage;
mod failure;
mod files;
mod freeze;
mod guest;
mod lines;
mod machines;
mod process;
mod start;
#[cfg(feature = "symbols")]
mod symbols;
mod thread;
mod view;

pub use breakpoints::Function;
pub use command::Command;
pub use coverage::{FindBlocks, watch_blocks};
pub use files::RealFile;
pub use freeze::ThreadFreeze;
pub use machines::{Machines, check_support};
pub use mettle_kernel::holds::Names;
pub use mettle_kernel::{Event, ExitStatus, Notice, Totals};
pub use mettle_ptrace::{Copies, Originals, Support, Usage, claim_core, has_generated_code, usage};
pub use process::{Ending, Escape, Process, ProcessView, ThreadView, Watcher, watch};
#[cfg(feature = "symbols")]
pub use symbols::{Symbol, find_functions, functions, functions_at};
