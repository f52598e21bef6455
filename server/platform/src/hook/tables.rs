//! The replicated tables that clients cannot read, and the commands that change them. The simulator models both.

use std::collections::{BTreeMap, BTreeSet};

/// The contents of the tables, or of those rows that a command can change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tables {
    /// For each proposer: its latest boot, and the inclusive ranges of sequence numbers that count as applied.
    pub proposals: BTreeMap<u64, (u64, Vec<(u64, u64)>)>,
    /// For each member: its incarnation, its boot, and a checksum of what it published, which is 0 for nothing.
    pub attributes: BTreeMap<u64, (u64, u64, u32)>,
    /// The ids of removed members.
    pub removed: BTreeSet<u64>,
    /// For the index of each login: a checksum of the user's name.
    pub tokens: BTreeMap<u64, u32>,
    /// For each lease: the indexes of its grant and its last checkpoint, and that checkpoint's TTL in seconds.
    pub leases: BTreeMap<i64, ((u64, u64), i64)>,
}

/// What a log entry asks of the [`Tables`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TableCommand {
    /// Nothing, or the command was rejected.
    Nothing,
    /// A member publishes a row of [`Tables::attributes`].
    Publish(u64, (u64, u64, u32)),
    /// A member rejoins with this incarnation and boot.
    Rejoin(u64, (u64, u64)),
    /// These members are removed.
    Remove(Vec<u64>),
    /// A user logs in.
    LogIn(u32),
    /// A user is deleted, or gets a new password.
    LogOut(u32),
    /// Authentication is disabled.
    LogOutAll,
    /// A lease is granted.
    Grant(i64),
    /// A lease is revoked.
    Revoke(i64),
    /// The leader of a term expires a lease, which it saw at this version.
    Expire(u64, i64, (u64, u64)),
    /// The leader of a term checkpoints leases: the id, the version that it saw, and the remaining TTL of each.
    Checkpoint(u64, Vec<(i64, (u64, u64), i64)>),
}
