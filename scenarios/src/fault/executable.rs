//! The faults and probes that exist only for a server that runs as an executable (`--server`).

use crate::kinds::shipped::{FREEZE_THREAD, SUSPEND_UNEVENLY, SWAP_SERVER};

pub use crate::executable_probes::{FUNCTION, KERNEL_PROBES, is_probe};

/// The names of the faults.
pub const FAULTS: &[&str] = &[FREEZE_THREAD.name, SUSPEND_UNEVENLY.name, SWAP_SERVER.name];
