//! The observer: checks invariants during a run, from the events that members report and the bytes on their disks.
//!
//! It also counts probes, enables planted bugs, and triggers faults that wait for a probe.

#[cfg(madsim)]
mod observer;

#[cfg(madsim)]
pub use mettle_observe::observer::{Trap, TrapTarget};
pub use mettle_observe::rules::{ALWAYS_EXAMINED, Rules};
pub use mettle_observe::status::StatusTracker;
pub use mettle_observe::wait::RunEvent;
pub use mettle_observe::wal::{Damage, Durable, Segment, WalSource};
pub use mettle_scenarios::checks::{
    ACKNOWLEDGED_DURABLE, APPLIED_COMMITTED, APPLIED_DURABLE, APPLIED_EQUAL, APPLIED_IN_ORDER,
    COMMITTED_DURABLE, COMMITTED_EQUAL, HASHES_EQUAL, LAST_LOOK, LEADER_COMPLETE, LEADER_WRITES,
    LOG_UP_TO_DATE, LOGS_CUT, LOGS_MATCH, ONE_LEADER, ONE_VOTE, OWN_TERM_COMMITS, PROMISES_KEPT,
    RECOVERY_WHOLE, STATES_EQUAL, VOTE_DURABLE,
};

#[cfg(madsim)]
pub use observer::Observer;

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
