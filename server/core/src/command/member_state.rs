//! Commands about a single member: its attributes, incarnation, alarms and state digest.

use serde::{Deserialize, Serialize};

use crate::identity::BootId;

/// A member's NOSPACE alarm. While any is raised, the cluster rejects commands that may grow the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// The member id.
    pub member: u64,
    /// True to raise the alarm, false to clear it.
    pub is_raised: bool,
}

/// A member's CORRUPT alarm. While any is raised, the cluster rejects client writes. Corrupt members normally repair
/// themselves, so the leader raises it only when no quorum agrees on the state digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CorruptAlarm {
    /// The member id.
    pub member: u64,
    /// True to raise the alarm, false to clear it.
    pub is_raised: bool,
}

/// A member's state digest at a log index. Members with equal states report equal digests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestReport {
    /// The id of the reporting member.
    pub member: u64,
    /// The log index plus the digest version. Only every 64th entry has a digest, so a binary with a different digest
    /// version resolves this to an index without one and ignores the report.
    pub index: u64,
    /// The state digest.
    pub digest: u64,
}

impl DigestReport {
    /// The digest version; must be below 64. Version 0 covers records and revisions. Version 1 adds leases, members,
    /// alarms and applied proposals.
    const KIND: u64 = 1;

    /// Returns a report of `member`'s state digest after the log index `entry`, in the current digest version.
    pub fn after(member: u64, entry: u64, digest: u64) -> DigestReport {
        DigestReport { member, index: entry + DigestReport::KIND, digest }
    }

    /// Returns a no-op that only occupies a log index. It refers to no entry, so every release ignores it.
    pub fn filler(member: u64) -> DigestReport {
        DigestReport { member, index: 0, digest: 0 }
    }

    /// Returns whether this is a no-op made by [`DigestReport::filler`].
    pub(crate) fn is_filler(&self) -> bool {
        self.index == 0
    }

    /// Returns the log index of the digest. For a different digest version, this is an index that has no digest.
    pub fn entry(&self) -> u64 {
        self.index.saturating_sub(DigestReport::KIND)
    }
}

/// Starts a new incarnation of a member that has lost its log. Peers that see this entry stop relying on what the old
/// incarnation acknowledged, and do not count that incarnation towards committing the entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejoin {
    /// The member id.
    pub member: u64,
    /// The new incarnation. Its boot count is higher than any earlier one.
    pub life: BootId,
}

/// The attributes that a member publishes at startup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// The member id.
    pub member: u64,
    /// The member name.
    pub name: String,
    /// The advertised client URLs.
    pub client_urls: Vec<String>,
    /// The member's incarnation and boot count.
    pub life: BootId,
}
