//! The observer: checks invariants during a run, from the events that members report and the bytes on their disks.
//!
//! It also counts probes, enables planted bugs, and triggers faults that wait for a probe.
//!
//! All members report through the server's one static hook, and the task being polled identifies the member. Reports
//! from a member that was killed in the middle of a poll are ignored, since the rest of that poll can affect neither
//! disk nor network.

mod arbiter_duties;
mod case_counts;
mod check;
mod committed_config;
mod config_durability;
mod disk_log;
mod disk_precautions;
mod durable;
mod false_alarms;
#[cfg(test)]
mod fixture;
mod follower_commit;
mod follower_retention;
mod full_disk;
#[cfg(madsim)]
mod hook;
mod index_orders;
mod leader_disk;
#[cfg(any(madsim, test))]
mod leaks;
mod lease_promises;
mod log_length;
mod member_status;
#[cfg(any(madsim, test))]
mod messages;
mod polled;
mod promises;
mod protocol;
mod raft;
#[cfg(any(madsim, test))]
#[cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs use it"))]
mod recovery;
#[cfg(any(madsim, test))]
mod replaced;
mod rules;
#[cfg(madsim)]
mod simulated_disks;
#[cfg(any(madsim, test))]
mod states;
mod timeouts;
mod violation;
mod wait;
#[cfg(any(madsim, test))]
mod wal_seal;

pub use case_counts::ALWAYS_EXAMINED;
pub use disk_log::{Segment, WalSource};
pub use durable::{Damage, Durable};
#[cfg(madsim)]
pub use hook::{Observer, Trap, TrapTarget};
#[cfg(madsim)]
pub(crate) use leaks::{LeakContext, Leftovers};
pub use member_status::StatusTracker;
pub use mettle_scenarios::checks::{
    ACKNOWLEDGED_DURABLE, APPLIED_COMMITTED, APPLIED_DURABLE, APPLIED_EQUAL, APPLIED_IN_ORDER,
    COMMITTED_DURABLE, COMMITTED_EQUAL, HASHES_EQUAL, LAST_LOOK, LEADER_COMPLETE, LEADER_WRITES,
    LOG_UP_TO_DATE, LOGS_CUT, LOGS_MATCH, ONE_LEADER, ONE_VOTE, OWN_TERM_COMMITS, PROMISES_KEPT,
    RECOVERY_WHOLE, STATES_EQUAL, VOTE_DURABLE,
};
pub(crate) use polled::{is_polled, status_of};
#[cfg(madsim)]
pub(crate) use replaced::Replaced;
pub use rules::Rules;
pub use wait::RunEvent;
#[cfg(not(madsim))]
pub(crate) use wait::{Waits, tell};

// Aliases for renamed items, kept for backward compatibility.
#[doc(hidden)]
pub use self::RunEvent as Happening;
#[doc(hidden)]
pub use self::StatusTracker as Standings;
#[cfg(madsim)]
#[doc(hidden)]
pub use self::TrapTarget as Whom;
#[doc(hidden)]
pub use self::WalSource as Media;
