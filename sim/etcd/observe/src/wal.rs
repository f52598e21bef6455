//! The members' WALs, decoded from the bytes on their disks.

pub(crate) mod durable;
pub(crate) mod log;
mod reader;
#[cfg(madsim)]
mod simulated_disks;

pub use durable::{Damage, Durable};
pub use log::{Segment, WalSource};
pub use reader::{DurableLog, LogReader};
#[cfg(madsim)]
pub use simulated_disks::STATE_FILE;
