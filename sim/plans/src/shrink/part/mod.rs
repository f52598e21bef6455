//! The removable elements of a plan: faults, operations, their options, watches, late steps, settings and idle time.

mod faults;
mod late_steps;
mod options;
mod settings;
mod time;
mod transactions;
mod workload;

pub(super) use faults::{FaultKinds, Faults, UnfiredFaults, UnpinnedFaults, latest_faults};
pub use faults::{fault_ids, without};
pub(super) use late_steps::{LateSteps, history_end_ns, idle, is_late};
pub(super) use options::RequestOptions;
pub use settings::defaults;
pub(super) use settings::{BackgroundTraffic, Settings};
pub use time::until;
pub(super) use time::{FaultTimes, Gaps, shown_by};
pub(super) use transactions::TransactionSteps;
pub(super) use workload::{Clients, Skipped, Steps, Watches, recent, sparse};
