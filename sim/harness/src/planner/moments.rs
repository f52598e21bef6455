//! The moments at which members of a swarm fall.
//!
//! A member that ends between two steps of one thing shows whether the first step is worth anything without the
//! second. Scenarios may name any probe of the server. Of those most are reached in few runs or in none, and a seed
//! that waits for one of them has a fault less.

/// Probes within or between the steps of something, each reached in many runs.
pub(super) const MOMENTS: &[&str] = &[
    "compaction takes another step",
    "consensus conflicting entries cut",
    "consensus follower needs a snapshot",
    "consensus leadership handed over",
    "consensus membership changed",
    "consensus vote given",
    "lease ran out",
    "log cut",
    "member taken in anew",
    "member takes the state of another",
    "proposal handed out again",
    "snapshot in place",
    "snapshot written, not yet in place",
    "wal entries overwritten",
    "wal segments removed",
    "wal written, not yet synced",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_have_a_probe_at_each_moment() {
        assert!(MOMENTS.iter().all(|moment| mettle_server::probe::is_known(moment)));
    }
}
