//! Counts, per key, the puts and deletes that must still be assigned to an unclaimed revision.

use crate::linearizability::key_timeline::Need;

/// The puts and deletes that responses prove happened, and the unclaimed revisions available for them.
pub(super) struct Demand {
    /// Sorted by deadline, the last revision at which the job can be done.
    pub(super) jobs: Vec<Job>,
    /// For each key: the indexes in `jobs` of its puts and of its deletes.
    pub(super) of_key: Vec<[Vec<u32>; 2]>,
    pub(super) holes: Vec<i64>,
    /// For each unclaimed revision: how many indeterminate writes were called early enough for it.
    pub(super) in_time: Vec<u32>,
}

/// Puts or deletes of one key that must happen within a range of revisions.
pub(super) struct Job {
    pub(super) key: u32,
    pub(super) deletion: bool,
    pub(super) need: Need,
    /// How many of them are not yet assigned to a revision.
    pub(super) left: i64,
}
