//! The process's file descriptor limit.

use mettle_core::limits::RESERVED_DESCRIPTORS;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft descriptor limit to the hard limit, as Go programs do, and returns how many descriptors client
/// connections may use.
pub fn for_clients() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let may_have = if raised.is_ok() { maximum } else { current };
    let left =
        may_have.map_or(u64::MAX, |all| all.saturating_sub(RESERVED_DESCRIPTORS).max(all / 2));
    usize::try_from(left).unwrap_or(usize::MAX)
}
