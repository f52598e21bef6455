//! The removable elements of a plan: faults, operations, watches, settings and idle time.

mod faults;
mod settings;
mod time;
mod workload;

pub(super) use faults::{Faults, UnfiredFaults, UnpinnedFaults};
pub use faults::{fault_ids, without};
pub use settings::defaults;
pub(super) use settings::{BackgroundTraffic, Settings};
pub use time::until;
pub(super) use time::{FaultTimes, Gaps, shown_by};
pub(super) use workload::{Clients, Skipped, Steps, Watches, recent, sparse};
