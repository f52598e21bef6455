//! The observer: checks invariants during a run, from the events that members report and the bytes on their disks.
//!
//! It also counts probes, enables planted bugs, and triggers faults that wait for a probe.
//!
//! All members report through the server's one static hook, and the task being polled identifies the member. Reports
//! from a member that was killed in the middle of a poll are ignored, since the rest of that poll can affect neither
//! disk nor network.

#[cfg(any(madsim, test))]
mod calm;
mod care;
mod disk_log;
mod durable;
mod examined;
mod goes_by;
#[cfg(madsim)]
mod hook;
#[cfg(any(madsim, test))]
mod idle;
#[cfg(any(madsim, test))]
mod leftovers;
mod length;
#[cfg(any(madsim, test))]
mod messages;
mod office;
mod promises;
mod raft;
mod remembered;
#[cfg(any(madsim, test))]
mod replaced;
mod rules;
#[cfg(madsim)]
mod simulated_media;
mod spared;
mod standings;
mod talks;
mod timeouts;
mod vouched;
mod wait;

pub use disk_log::{Media, Segment};
pub use durable::{Damage, Durable};
pub use examined::ALWAYS_EXAMINED;
#[cfg(madsim)]
pub use hook::{Observer, Trap, Whom};
#[cfg(madsim)]
pub(crate) use leftovers::{LeakContext, Leftovers};
pub use mettle_scenarios::checks::{
    ACKNOWLEDGED_DURABLE, APPLIED_COMMITTED, APPLIED_DURABLE, APPLIED_EQUAL, APPLIED_IN_ORDER,
    COMMITTED_DURABLE, COMMITTED_EQUAL, HASHES_EQUAL, LAST_LOOK, LEADER_COMPLETE, LEADER_WRITES,
    LOG_UP_TO_DATE, LOGS_CUT, LOGS_MATCH, ONE_LEADER, ONE_VOTE, OWN_TERM_COMMITS, PROMISES_KEPT,
    RECOVERY_WHOLE, STATES_EQUAL, VOTE_DURABLE,
};
#[cfg(madsim)]
pub(crate) use replaced::Replaced;
pub use rules::Rules;
pub use standings::Standings;
pub use wait::Happening;
#[cfg(not(madsim))]
pub(crate) use wait::{Waits, tell};
