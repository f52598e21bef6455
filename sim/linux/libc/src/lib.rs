//! Runs unchanged Linux programs in Mettle's simulated world, by serving their system calls.
//!
//! The threads of a [`World`] are real, but only one runs at a time, and the seed decides which. A seccomp filter
//! turns each of their system calls into a signal, whose handler serves the call from the simulated network, disks and
//! clocks. It makes no difference whether the call comes from libc, from C++ or from inline assembly. A call that is
//! not simulated ends the run as an [`Escape`]. Other threads of the process are not affected.
//!
//! | module | purpose |
//! |---|---|
//! | `raw` | the filter, the signal handler and the replaced libc symbols: all `unsafe` code |
//! | `backend` | runs real threads on `mettle-kernel`, which has the meaning of each system call |
//! | `world` | the harness's interface: starts, kills and pauses processes |
//! | `command`, `isolated` | processes with their own memory, which `mettle-exec` traces |
//! | `ordinary_threads` | waits for the process's other threads to sleep |
//! | `stack` | trims backtraces to the frames of the system |
//! | `tasks` | the executor for the harness's tasks |
//!
//! Requires Linux with glibc, on x86-64 or aarch64.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

mod backend;
mod command;
mod config;
pub mod isolated;
mod ordinary_threads;
mod outcome;
mod raw;
mod stack;
mod supervisor;
mod tasks;
mod world;

#[doc(hidden)]
pub use backend::scheduler::{before_time, now_ns};
#[doc(hidden)]
pub use backend::traced::functions_at;
#[cfg(target_arch = "x86_64")]
#[doc(hidden)]
pub use backend::traced::{Side, Snapshot, Unfinished, take_snapshot, usage};
pub use command::{Command, Executables};
pub use config::Config;
#[doc(inline)]
pub use mettle_kernel::{CPUS, DATA_DIR, Event, ExitStatus, Notice, Totals};
pub use outcome::{Escape, Exit, LogLine};
pub use raw::{exit_now, fix_addresses};
pub use stack::{ThreadStack, frames};
#[doc(hidden)]
pub use supervisor::RealTimeLimit;
pub use world::{World, current_host, executables, scheduling_point, set_file_policy, take_log};
