//! Looks inside the programs that Mettle traces, without changing their run.
//!
//! | module | purpose |
//! |---|---|
//! | `request`, `socket` | what the user asks for, and the socket on which gdb connects |
//! | `still` | describes a node of a run that has stopped |
//! | `coverage` | what a sweep and its runs tell each other about the code that has run |
//! | `traced` | stacks, core files, the gdb server and basic blocks; only on x86-64 Linux |
//!
//! It exists only for other Mettle crates.
#![doc(hidden)]

mod coverage;
mod request;
mod socket;
mod still;
#[cfg_attr(
    all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"),
    path = "traced/mod.rs"
)]
#[cfg_attr(
    not(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64")),
    path = "untraced.rs"
)]
mod traced;

pub use coverage::{CodeMap, CoverageRequest, FileHits, MappedFunction, SourceLines};
pub use request::{Output, Request, Target};
pub use socket::Socket;
pub use still::NodeStill;
pub use traced::*;
