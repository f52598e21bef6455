//! Runs an unmodified x86-64 Linux executable deterministically, one system call at a time.
//!
//! A [`Guest`] is a traced process with one real thread. Its own threads are sets of registers, and the caller, its
//! *supervisor*, decides which one runs and what each system call returns. Files, sockets and scheduling are not here.
//!
//! This is a test tool for trusted programs, not a sandbox. On other platforms the crate is empty.
#![doc(hidden)]
#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]

mod copy;
mod error;
mod guest;
mod program;
mod raw;
mod snapshot;
mod spin;
mod tracee;
mod tuning;

pub use copy::{Copies, Originals};
pub use error::{BadAddress, Error, Result};
pub use guest::{Call, Goal, Guest, Handler, SignalInfo, Stop, Support, has_generated_code, probe};
pub use program::Program;
pub use raw::vdso::{Answer, Clock};
pub use raw::voidstar;
pub use snapshot::{Mapping, Snapshot, ThreadId, ThreadState};
pub use tracee::live::{Usage, end_supervisor, usage};
pub use tracee::{Blocks, Debugger, Trap, Traps, WATCHPOINTS_MAX, Watchpoint};
pub use tuning::{Tuning, claim_core};
