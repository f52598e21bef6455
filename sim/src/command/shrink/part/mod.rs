//! The removable elements of a plan: faults, operations, watches, settings and idle time.

mod faults;
mod settings;
mod time;
mod workload;

pub(in super::super) use faults::without;
pub(super) use faults::{Faults, UnfiredFaults, UnpinnedFaults, fault_ids};
pub(super) use settings::{BackgroundTraffic, Settings, defaults};
pub(in super::super) use time::until;
pub(super) use time::{FaultTimes, Gaps, shown_by};
pub(super) use workload::{Clients, Skipped, Steps, Watches, recent, sparse};
