//! Lease commands.

use serde::{Deserialize, Serialize};

/// A request to grant a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseGrant {
    /// The lease id; never 0.
    pub id: i64,
    /// The TTL in seconds.
    pub ttl: i64,
}

/// The result of granting a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Granted {
    /// The lease id.
    pub id: i64,
    /// The store revision.
    pub revision: i64,
}

/// A client's request to revoke a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRevoke {
    /// The lease id.
    pub id: i64,
}

/// The version of a lease: its grant and its last checkpoint. A command that carries a stale version is ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseVersion {
    /// The log index of the grant.
    pub granted: u64,
    /// The log index of the last checkpoint; 0 for none.
    pub noted: u64,
}

/// A lease expiry observed by the leader of `term`. It takes effect only if its log entry has the same term, because
/// a deposed leader cannot know whether the lease has been renewed since.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseExpire {
    /// The lease id.
    pub id: i64,
    /// The lease version that the leader observed.
    pub seen: LeaseVersion,
    /// The leader's term.
    pub term: u64,
}

/// A checkpoint of remaining lease TTLs, so that a new leader does not restart them from the full TTL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseNote {
    /// For each lease: id, observed version, and remaining TTL in seconds (0 if the lease was renewed).
    pub remaining: Vec<(i64, LeaseVersion, i64)>,
    /// The leader's term. The checkpoint is ignored if its log entry has a different term.
    pub term: u64,
}
