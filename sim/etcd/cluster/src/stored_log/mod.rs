//! Checks Raft's invariants from the durable bytes of the members' WALs, for a server that reports no events.
//!
//! The target supplies a [`WalDecoder`], and reports each start and each sync. `member` follows one WAL, and `cluster`
//! compares them with each other and with the acknowledged writes. `databases` compares the members'
//! databases with each other and with the log. The checks apply within each epoch.
#![cfg_attr(not(madsim), allow(dead_code, reason = "only simulated disks can be read"))]

mod cluster;
mod databases;
mod facts;
#[cfg(madsim)]
mod follow;
mod member;
#[cfg(test)]
mod tests;
mod write;

use std::ops::Range;
use std::sync::Arc;

pub use facts::{Change, Database, Effect, Fact, Guard};
#[cfg(madsim)]
pub(crate) use follow::AcknowledgedChanges;
#[cfg(madsim)]
pub use follow::StoredLogs;
pub use write::Write;

/// Creates a decoder that has read nothing.
pub type NewDecoder = Arc<dyn Fn() -> Box<dyn WalDecoder> + Send + Sync>;

/// Decodes one member's WAL as it grows.
pub trait WalDecoder: Send {
    /// Returns the new records, or `None` if the last one that it returned is gone.
    fn read(&mut self, files: &dyn Files) -> Option<Vec<WalRecord>>;

    /// Returns the place of the last record.
    fn end(&self) -> Option<Place>;

    /// Returns the member's database, or why it cannot be read, if it has changed since the last call.
    fn read_database(&mut self, files: &dyn Files) -> Option<Result<Database, String>>;
}

/// The durable bytes in a member's data directory.
pub trait Files {
    /// Returns the names and ids of the files in a directory, sorted by name.
    fn list(&self, directory: &str) -> Vec<(String, u32)>;

    /// Returns the part of `range` that is within the file.
    fn read(&self, file: u32, range: Range<u64>) -> Vec<u8>;
}

/// A place in a WAL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub segment: u64,
    pub offset: u64,
}

#[derive(Clone, Debug)]
pub enum WalRecord {
    /// The id of the member that owns the WAL.
    Identity(u64),
    /// It replaces the entries from its index on.
    Entry(Entry),
    State(HardState),
    /// The member's state covers the log up to this entry, once a hard state has committed it.
    Snapshot {
        index: u64,
        term: u64,
    },
}

#[derive(Clone, Copy, Debug, Default)]
pub struct HardState {
    pub term: u64,
    /// The id of the candidate, or 0.
    pub vote: u64,
    pub commit: u64,
}

#[derive(Clone, Debug)]
pub struct Entry {
    pub index: u64,
    pub term: u64,
    /// The hash of its bytes.
    pub hash: u64,
    pub content: Content,
    /// What it does to a database, besides its keys.
    pub effects: Vec<Effect>,
}

#[derive(Clone, Debug)]
pub enum Content {
    Write(Write),
    /// Adds or promotes the member with this id.
    Voter(u64),
    Removal(u64),
    Other,
}

impl std::fmt::Display for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "entry {} of term {}", self.index, self.term)?;
        match &self.content {
            Content::Write(write) => write!(f, " ({write})"),
            Content::Voter(id) => write!(f, " (a vote for member {id:016x})"),
            Content::Removal(id) => write!(f, " (the removal of member {id:016x})"),
            Content::Other => Ok(()),
        }
    }
}
