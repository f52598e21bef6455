//! The process-wide hook through which a server reports probes and events to the simulator.
//!
//! The hook is unset unless a simulator installs one with [`set`]. Without a hook, a probe costs a load and a branch,
//! and a planted bug is always disabled (it is only compiled with `cfg(madsim)`).

mod faults;
mod key_digests;
mod raft_events;
mod status;
mod storage_events;
mod tables;

use std::sync::OnceLock;

pub use faults::{ALTERED_ID, StatePart, alteration, held, stallable, threshold};
#[doc(hidden)]
pub use key_digests::{KeyDigests, state_keys};
pub use raft_events::{MessageKind, MessageSummary, RaftEvent, RaftState, raft_event};
pub use status::{Follower, MemberStatus, TracedMessage, is_tracing, report_status, trace_message};
pub use storage_events::{StorageEvent, storage, true_time_ns};
pub use tables::{TableCommand, Tables};

/// The simulator's callbacks. "The member" below is the member on whose task the callback runs.
pub trait Hook: Send + Sync {
    /// Records one hit of the probe `name`, which marks a rare code path.
    fn probe(&self, name: &'static str);
    /// Records the number of records read, or keys visited, by a storage job.
    fn records_read(&self, records: u64);
    /// Records an event that the simulator checks against cluster-wide invariants.
    fn fact(&self, fact: Fact);
    /// Returns whether the planted bug is enabled in the calling member.
    fn planted(&self, bug: &'static str) -> bool;

    /// Counts `probe`, if any, and returns true, unless the caller is a check that uses the server's code.
    fn mutation(&self, _probe: Option<&'static str>) -> bool {
        false
    }
    /// Returns a future that the member's task named `task` must await before it runs again, if it is to stall.
    /// `task` may also be the probe of a window that the task has reached.
    fn stall(&self, _task: &'static str) -> Option<crate::future::BoxFuture<'static, ()>> {
        None
    }
    /// Records the message with which the member says why it waits.
    fn wait_reason(&self, _message: &str) {}
    /// Returns the part of its state that the member must alter now, if any.
    fn alteration(&self) -> Option<StatePart> {
        None
    }
    /// Returns the multiple of its least value that a threshold has in this run, or `None` for its default.
    fn threshold_factor(&self, _name: &'static str) -> Option<u64> {
        None
    }
    /// Returns whether this run is being traced, which enables [`Hook::trace_message`].
    fn is_tracing(&self) -> bool {
        false
    }
    /// Returns whether members should report their status through [`Hook::report_status`].
    fn wants_status(&self) -> bool {
        self.is_tracing()
    }
    /// Records a Raft message that the member sent or received, for display in a trace.
    fn trace_message(&self, _message: &TracedMessage<'_>) {}
    /// Records a Raft event of the member, for the protocol checks.
    fn raft_event(&self, _talk: &RaftEvent<'_>) {}
    /// Records the member's current status.
    fn report_status(&self, _standing: MemberStatus) {}
    /// Records the name and checksum of each part of the state that the next [`Fact::Digested`] covers.
    fn state_parts(&self, _parts: &[(&'static str, u32)]) {}
    /// Records the keys of that state.
    #[doc(hidden)]
    fn state_keys(&self, _keys: KeyDigests) {}

    /// Records a storage event of the member.
    fn storage(&self, _event: &StorageEvent<'_>) {}

    /// Returns the time since the start of the run (ns).
    fn true_time_ns(&self) -> u64 {
        0
    }
}

/// An event that a member reports so that the simulator can check invariants during a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The member became leader.
    BecameLeader {
        /// The term that it leads.
        term: u64,
    },
    /// The member stepped down as leader. Not reported when its process exits.
    SteppedDown {
        /// The term that it led.
        term: u64,
    },
    /// The member picked a new randomized election timeout.
    TimeoutDrawn {
        /// The randomized timeout, in ticks.
        ticks: u32,
        /// The configured election timeout, in ticks.
        timeout_ticks: u32,
    },
    /// The member is about to handle a message that can advance its commit index.
    CommitProven {
        /// The highest index that the message proves to be committed and to match the sender's log.
        index: u64,
    },
    /// The member granted a vote. Pre-votes are not reported.
    Voted {
        /// The term of the vote.
        term: u64,
        /// The member id of the candidate.
        candidate: u64,
    },
    /// The member considers this log entry committed.
    Committed {
        /// The entry's index.
        index: u64,
        /// The entry's term.
        term: u64,
        /// CRC32C of the entry's payload.
        crc: u32,
    },
    /// The member considers a membership change entry committed.
    MembershipCommitted {
        /// The entry's index.
        index: u64,
        /// CRC32C of the voters and learners after the change.
        members: u32,
    },
    /// The membership configuration that the member currently uses.
    UsesMembership {
        /// The member's commit index.
        commit: u64,
        /// CRC32C of the voters and learners.
        members: u32,
    },
    /// The member applied a log entry.
    Applied {
        /// The entry's index.
        index: u64,
        /// The store revision after the entry was applied.
        revision: i64,
    },
    /// The member acknowledged to the leader that their logs match up to `index`.
    Acknowledged {
        /// The leader's term.
        term: u64,
        /// The acknowledged match index.
        index: u64,
    },
    /// The hard state and log that the member recovered from its WAL at startup.
    Recovered {
        /// The recovered term.
        term: u64,
        /// The candidate that the member voted for in that term; 0 if none.
        vote: u64,
        /// The index just before the first entry of the log.
        start: u64,
        /// The index of the last entry, or `start` if the log is empty.
        last: u64,
        /// CRC32C over the index, term and payload CRC of every entry.
        digest: u32,
    },
    /// The member lost its WAL and starts a new one, so its earlier votes and acknowledgements no longer hold.
    BeginsNewLog,
    /// The member opened its store, or replaced it with a snapshot.
    StoreOpened {
        /// The store's applied index.
        index: u64,
    },
    /// A digest of the member's whole state machine: keys, leases, members and proposals.
    Digested {
        /// The applied index at which the digest was taken.
        index: u64,
        /// CRC32C of the state.
        digest: u32,
    },
    /// A custom event, interpreted only by test-specific checks.
    Other {
        /// The name of the event.
        what: &'static str,
        /// An event-specific value.
        number: u64,
    },
    /// The `HashKV` result of the member's store at a revision.
    Hashed {
        /// The highest revision that the hash covers.
        revision: i64,
        /// The store's compact revision. Two hashes are comparable only if their compact revisions are equal.
        compact_revision: i64,
        /// The hash of the key-value history.
        hash: u32,
    },
}

static HOOK: OnceLock<Box<dyn Hook>> = OnceLock::new();

/// Installs the hook. Panics if called twice in one process.
pub fn set(hook: Box<dyn Hook>) {
    assert!(HOOK.set(hook).is_ok(), "the simulator hook must be installed only once per process");
}

/// Reports that the rare code path `name` was reached.
pub fn reached(name: &'static str) {
    if let Some(hook) = HOOK.get() {
        hook.probe(name);
    }
}

/// Reports the number of records read, or keys visited, by a storage job, so that the simulator can charge CPU time
/// for the job.
pub fn records_read(records: u64) {
    if let Some(hook) = HOOK.get() {
        hook.records_read(records);
    }
}

/// Returns whether a hook is installed. Callers use it to skip building expensive facts in production.
pub fn is_installed() -> bool {
    HOOK.get().is_some()
}

/// Reports an event to the simulator, if a hook is installed.
pub fn fact(fact: Fact) {
    if let Some(hook) = HOOK.get() {
        hook.fact(fact);
    }
}

/// Reports the message with which a member says why it waits. See [`Hook::wait_reason`].
#[doc(hidden)]
pub fn wait_reason(message: &str) {
    if let Some(hook) = HOOK.get() {
        hook.wait_reason(message);
    }
}

/// Reports a checksum per part of the state, so that a digest mismatch can name the part. See [`Hook::state_parts`].
pub fn state_parts(parts: &[(&'static str, u32)]) {
    if let Some(hook) = HOOK.get() {
        hook.state_parts(parts);
    }
}

/// Returns whether the planted bug `bug` is enabled.
#[cfg(madsim)]
pub fn planted(bug: &'static str) -> bool {
    HOOK.get().is_some_and(|hook| hook.planted(bug))
}

/// Reports a site of `cargo ci mutants`, and returns whether a mutant may act here. See [`Hook::mutation`].
#[cfg(madsim)]
pub fn mutation(probe: Option<&'static str>) -> bool {
    HOOK.get().is_some_and(|hook| hook.mutation(probe))
}

/// Returns whether `names` contains `name`. Macros use it to check a name at compile time.
pub const fn is_one_of(names: &[&str], name: &str) -> bool {
    const fn equal(one: &[u8], other: &[u8]) -> bool {
        let mut at = 0;
        while at < one.len() && at < other.len() && one[at] == other[at] {
            at += 1;
        }
        at == one.len() && at == other.len()
    }
    let mut index = 0;
    while index < names.len() && !equal(names[index].as_bytes(), name.as_bytes()) {
        index += 1;
    }
    index < names.len()
}
