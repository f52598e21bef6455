//! The steps of a server's recovery, which its target supplies. Each fails with the server's error message.

use std::sync::Arc;

use mettle_platform::Disk;

use super::Log;

/// The member that wrote the files, as it reported when it opened them.
#[derive(Clone, Copy, Debug)]
pub struct Owner {
    pub cluster_id: u64,
    pub member_id: u64,
    /// Whether it stores no keys.
    pub is_keyless: bool,
}

/// Runs a server's recovery on a disk in memory, without tasks or timers.
pub trait Recovery: Send + Sync {
    /// Opens the state file, and verifies all of it.
    fn open_state(&self, disk: Arc<dyn Disk>, owner: Owner) -> Result<Box<dyn OpenState>, String>;
}

/// A recovered state.
pub trait OpenState {
    /// Returns the index and term of the last applied entry.
    fn applied(&self) -> (u64, u64);
    /// Reports its checksums through the hook, as a member does.
    fn report(&self);
    /// Returns whether a compaction is unfinished.
    fn is_compacting(&self) -> bool;
    /// Takes a step of that compaction, and makes the state durable.
    fn flush(&self) -> Result<(), String>;
    /// Opens the WAL on the same disk.
    fn open_wal(&self) -> Result<OpenWal<'_>, String>;
}

/// A recovered WAL.
pub struct OpenWal<'a> {
    pub log: Log,
    /// Whether recovery has cut off a torn write.
    pub is_torn: bool,
    /// Makes the WAL continue the state, as a member does before Raft starts.
    pub reconcile: Box<dyn FnOnce() -> Result<Reconciled<'a>, String> + 'a>,
}

/// What Raft would start with.
pub struct Reconciled<'a> {
    pub log: Log,
    pub commit: u64,
    pub applied: u64,
    /// Applies the entries up to an index to the state.
    pub replay: Box<dyn FnOnce(u64) -> Result<(), String> + 'a>,
}
