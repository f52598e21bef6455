//! The observer: checks invariants during a run, from the events that members report and the bytes on their disks.
//!
//! It also counts probes, enables planted bugs, and triggers faults that wait for a probe.

#[cfg(madsim)]
pub use mettle_observe::observer::{Observer, Trap, TrapTarget};
pub use mettle_observe::rules::{ALWAYS_EXAMINED, Rules};
pub use mettle_observe::status::StatusTracker;
#[cfg(madsim)]
pub(crate) use mettle_observe::status::{LeakContext, Replaced};
#[cfg(not(madsim))]
pub(crate) use mettle_observe::status::{is_polled, status_of};
pub use mettle_observe::wait::RunEvent;
#[cfg(not(madsim))]
pub(crate) use mettle_observe::wait::{Waits, wake_all as tell};
pub use mettle_observe::wal::{Damage, Durable, Segment, WalSource};
pub use mettle_scenarios::checks::{
    ACKNOWLEDGED_DURABLE, APPLIED_COMMITTED, APPLIED_DURABLE, APPLIED_EQUAL, APPLIED_IN_ORDER,
    COMMITTED_DURABLE, COMMITTED_EQUAL, HASHES_EQUAL, LAST_LOOK, LEADER_COMPLETE, LEADER_WRITES,
    LOG_UP_TO_DATE, LOGS_CUT, LOGS_MATCH, ONE_LEADER, ONE_VOTE, OWN_TERM_COMMITS, PROMISES_KEPT,
    RECOVERY_WHOLE, STATES_EQUAL, VOTE_DURABLE,
};

/// Creates the observer and installs it as the servers' hook, which can be done only once per process.
#[cfg(madsim)]
pub(crate) fn new_observer(
    environment: crate::environment::Environment,
    plan: &mettle_scenarios::Plan,
    log_reader: Option<crate::system::LogReader>,
) -> Observer {
    let options = mettle_observe::observer::Options {
        log_reader,
        recovery: Some(std::sync::Arc::new(crate::system::ServerRecovery::new(plan))),
        is_polled: !crate::executable::is_in_process(),
        is_only_counted: crate::limits::is_only_counted,
    };
    Observer::new(environment, plan, options)
}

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
