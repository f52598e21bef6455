//! What the log says of a single member: its name, its lives, its alarms, and what its state adds up to.

use serde::{Deserialize, Serialize};

use crate::identity::Life;

/// The alarm NOSPACE of a member. While any is raised, the cluster takes nothing that makes its state larger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// The member.
    pub member: u64,
    /// Whether the alarm is raised, or taken back.
    pub is_raised: bool,
}

/// The alarm CORRUPT of a member. Members with a damaged state mend themselves: a leader raises it only when no quorum
/// agrees. While any is raised, clients write nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Corruption {
    /// The member.
    pub member: u64,
    /// Whether the alarm is raised, or taken back.
    pub is_raised: bool,
}

/// What a member's state adds up to after an entry; equal for all members whose states are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// Who says it.
    pub member: u64,
    /// The entry, plus the kind of the digest. Only every 64th entry has a digest. So a program of another kind takes
    /// this for an entry of which it knows nothing, and ignores the statement.
    pub index: u64,
    /// The digest.
    pub digest: u64,
}

impl Statement {
    /// What this program's digests cover; below 64. 0: records and revisions. 1: also leases, members, alarms and
    /// applied proposals.
    const KIND: u64 = 1;

    /// What a member of this program says of its state after an entry.
    pub fn after(member: u64, entry: u64, digest: u64) -> Statement {
        Statement { member, index: entry + Statement::KIND, digest }
    }

    /// A statement that only takes a place in the log. It speaks of no entry, so every program ignores it.
    pub fn filler(member: u64) -> Statement {
        Statement { member, index: 0, digest: 0 }
    }

    /// Whether it only takes a place in the log.
    pub fn is_filler(&self) -> bool {
        self.index == 0
    }

    /// The entry that it speaks of. For a digest of another kind, that is an entry without a digest.
    pub fn entry(&self) -> u64 {
        self.index.saturating_sub(Statement::KIND)
    }
}

/// A member that has lost its log begins another life. Whoever knows of it forgets what the old life
/// promised; nothing that the old life acknowledged counts for this entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejoin {
    /// The member.
    pub member: u64,
    /// The life that it begins, with more starts than any before.
    pub life: Life,
}

/// What a member tells the cluster of itself when it starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// Its id.
    pub member: u64,
    /// Its name.
    pub name: String,
    /// Where clients reach it.
    pub client_urls: Vec<String>,
    /// Its disk and its process.
    pub life: Life,
}
