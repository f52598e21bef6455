//! The meaning of each Linux system call in Mettle's simulated world.
//!
//! A backend runs the threads of a process, passes their calls to [`Sys::serve`], and implements [`Guest`] for what a
//! call needs in return. `mettle-libc` does so within the test program, and `mettle-exec` for traced executables. One
//! kernel can have processes of both. This crate exists only for those two and `mettle`.
#![doc(hidden)]
#![cfg(all(target_os = "linux", target_env = "gnu"))]

pub mod contacts;
mod file_policy;
mod kernel;
mod outcome;
mod raw;

pub use file_policy::{FilePolicy, PathUse};
pub use kernel::guest::{Contents, Guest, Provided, Sink};
pub use kernel::holds;
pub use kernel::predict::Prediction;
pub use kernel::{
    CPUS, DATA_DIR, ETC_DIR, Executable, Failure, InitialFile, Kernel, KernelLock, Outcome,
    Prepared, Root, Sys, descriptor, errno, escape, process, resolve, scheduler, signal,
    unsupported,
};
pub use outcome::{Event, ExitStatus, Notice, Totals};
pub use raw::{Arg, Call, Memory, with_memory};

/// The path of this file in backtraces.
pub const SOURCE_FILE: &str = file!();
