//! What a member stores and promises, which the simulator compares with what a restart or a new leader would find.

use super::{HOOK, TableCommand, Tables};

/// One event in a member's storage or lease table.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum StorageEvent<'a> {
    /// Recovery is complete. The recovered log follows as the batch with token 0.
    Opened {
        /// The cluster id and the member id.
        owner: (u64, u64),
        /// Whether the member stores no keys.
        is_keyless: bool,
    },
    /// Raft submitted a batch to the WAL.
    Submitted {
        /// Numbers the batches of one process.
        token: u64,
        /// The term, vote and commit index, if they changed.
        hard_state: Option<[u64; 3]>,
        /// The index and term of a snapshot that replaces the log.
        snapshot: Option<(u64, u64)>,
        /// The index, term and payload CRC of each entry.
        entries: &'a [(u64, u64, u32)],
    },
    /// Raft relies on the batches up to this token being durable.
    Persisted(u64),
    /// The member relies on its state file being durable up to this index.
    Flushed(u64),
    /// The named step of background work has issued its writes to the state file.
    Step(&'static str),
    /// An applied index, with the name and checksum of each part of the state at that index.
    State(u64, &'a [(&'static str, u32)]),
    /// The member applied an entry.
    Applied {
        /// The entry's index and term.
        entry: (u64, u64),
        /// The proposer, its boot, and the proposal's sequence number.
        proposal: Option<(u64, u64, u64)>,
        /// What the entry asks of the tables.
        command: &'a TableCommand,
        /// The tables before the entry.
        before: &'a Tables,
        /// The tables after the entry.
        after: &'a Tables,
    },
    /// An entry granted a lease, or changed its checkpoint.
    LeaseStored {
        /// The entry's index.
        index: u64,
        /// The lease id.
        id: i64,
        /// The index of the grant.
        granted: u64,
        /// The granted TTL in seconds.
        ttl: i64,
        /// The checkpointed TTL in seconds; 0 for none.
        remaining: i64,
    },
    /// An entry expired a lease.
    LeaseExpired {
        /// The entry's index.
        index: u64,
        /// The lease id.
        id: i64,
    },
    /// The member responds to a keep-alive.
    LeaseRenewed {
        /// The lease id.
        id: i64,
        /// The TTL in the response, in seconds.
        ttl: i64,
        /// The [`true_time_ns`] at which the request arrived.
        requested_ns: u64,
    },
}

/// Reports a storage event, if a hook is installed.
pub fn storage(event: StorageEvent<'_>) {
    if let Some(hook) = HOOK.get() {
        hook.storage(&event);
    }
}

/// Returns the simulator's time, which clock faults do not affect, or 0 without a hook. It is only for reports.
pub fn true_time_ns() -> u64 {
    HOOK.get().map_or(0, |hook| hook.true_time_ns())
}
