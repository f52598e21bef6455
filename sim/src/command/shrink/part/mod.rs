//! The removable elements of a plan: faults, operations, watches, settings and idle time.

mod faults;
mod settings;
mod tape;
mod time;

pub(in super::super) use faults::without;
pub(super) use faults::{Faults, UnfiredFaults, UnpinnedFaults, fault_ids};
pub(super) use settings::{BackgroundTraffic, Settings, defaults};
pub(super) use tape::{Clients, Skipped, Steps, Watches, recent, sparse};
pub(in super::super) use time::until;
pub(super) use time::{FaultTimes, Gaps, shown_by};
