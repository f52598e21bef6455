//! Listens to the members while time runs, and reads their disks: rules, probes, planted bugs,
//! and traps at probes.
//!
//! The server speaks through its one static hook. The task that is being polled tells which member
//! speaks. A member that was fenced in the middle of a poll is not heard: nothing that its code
//! still does reaches disk or network.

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
pub use durable::{APPLIED_DURABLE, COMMITTED_DURABLE, Damage, Durable};
pub use examined::{ALWAYS_EXAMINED, LAST_LOOK};
#[cfg(madsim)]
pub use hook::{Observer, Trap, Whom};
#[cfg(madsim)]
pub(crate) use leftovers::{Left, Leftovers};
pub use length::LOGS_CUT;
pub use office::LEADER_WRITES;
pub use promises::{
    ACKNOWLEDGED_DURABLE, APPLIED_IN_ORDER, PROMISES_KEPT, RECOVERY_WHOLE, VOTE_DURABLE,
};
pub use raft::{LEADER_COMPLETE, LOG_UP_TO_DATE, LOGS_MATCH, OWN_TERM_COMMITS};
#[cfg(madsim)]
pub(crate) use replaced::Replaced;
pub use rules::{
    APPLIED_COMMITTED, APPLIED_EQUAL, COMMITTED_EQUAL, HASHES_EQUAL, ONE_LEADER, ONE_VOTE, Rules,
    STATES_EQUAL,
};
pub use standings::Standings;
pub use wait::Happening;
#[cfg(not(madsim))]
pub(crate) use wait::{Waits, tell};
