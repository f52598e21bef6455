//! Identifies the owner of a file or a peer stream: its cluster, member, disk (incarnation) and process (boot count).

use serde::{Deserialize, Serialize};

/// The cluster and member ids, stored in the header of every WAL segment, state file, snapshot and peer stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster id.
    pub cluster_id: u64,
    /// The member id.
    pub member_id: u64,
}

/// A member's incarnation and boot count, which identify its disk and the process running on that disk.
///
/// The incarnation is chosen at random at the first start and stored in the WAL. A replaced disk gets a new one, so
/// peers never mistake it for the disk that holds the member's earlier votes and acknowledged entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BootId {
    /// A random number chosen at the first start; never 0.
    pub incarnation: u64,
    /// The low 32 bits count the starts on this disk, from 1. The high 32 bits count how often the member has rejoined
    /// with a new disk, so any boot on a newer disk is greater than all boots on an older one.
    pub boot: u64,
}

impl BootId {
    /// Returns the id for the first start on a new disk. `self` is the last id that the cluster knew for the member.
    #[must_use]
    pub fn anew(self, incarnation: u64) -> BootId {
        BootId { incarnation, boot: (self.disks_lost() + 1) << 32 | 1 }
    }

    /// Returns how often the member has rejoined with a new disk.
    pub fn disks_lost(self) -> u64 {
        self.boot >> 32
    }

    /// Returns the number of starts on this disk.
    pub fn starts(self) -> u64 {
        self.boot & 0xffff_ffff
    }
}

impl std::fmt::Display for BootId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "incarnation {:x}, start {}", self.incarnation, self.starts())
    }
}

impl std::fmt::Display for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "member {:x} of cluster {:x}", self.member_id, self.cluster_id)
    }
}
