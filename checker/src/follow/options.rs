//! Options for follow mode, which checks a history while it is being written.

use crate::cluster_settings::ClusterSettings;

/// Memory and work limits for follow mode.
#[derive(Clone, Copy, Debug)]
pub struct FollowOptions {
    /// Maximum number of replay and search steps per attempt to order a window.
    pub steps: u64,
    /// The number of records to collect before checking a window.
    pub window: usize,
    /// The number of past revisions to retain. Reads of older revisions are not checked.
    pub past: i64,
    /// Maximum number of records to hold while it is unknown which write produced a revision.
    pub most: usize,
    /// Maximum number of records to hold if the history can only be checked as a whole.
    pub whole: usize,
    /// How early a lease may expire, in nanoseconds.
    pub lease_tolerance_ns: u64,
    /// Memory limit, as estimated by [`needed_bytes`](crate::needed_bytes).
    pub memory_bytes: u64,
    /// The settings of the recorded cluster.
    pub cluster: ClusterSettings,
}

impl Default for FollowOptions {
    fn default() -> Self {
        let whole = crate::Options::default();
        let crate::Options { steps, lease_tolerance_ns, memory_bytes, cluster } = whole;
        FollowOptions {
            steps,
            window: 8_192,
            past: 100_000,
            most: 200_000,
            whole: 1_000_000,
            lease_tolerance_ns,
            memory_bytes,
            cluster,
        }
    }
}

impl FollowOptions {
    /// Returns the options shared with the regular checker.
    pub(super) fn check_options(&self) -> crate::Options {
        let Self { steps, lease_tolerance_ns, memory_bytes, cluster, .. } = *self;
        crate::Options { steps, lease_tolerance_ns, memory_bytes, cluster }
    }
}
