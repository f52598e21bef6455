//! Membership change commands.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// A member's entry in the cluster membership. The member publishes the rest as [`Attributes`](super::Attributes).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRecord {
    /// The member id.
    pub id: u64,
    /// The name from the initial cluster configuration; empty for a member added later.
    pub name: String,
    /// The peer URLs, unresolved.
    pub peer_urls: Vec<String>,
    /// The address of the first peer URL, as resolved by the proposer.
    pub peer_addr: SocketAddr,
    /// Whether the member is a non-voting learner.
    pub is_learner: bool,
}

/// A membership change, with the settings needed to validate it deterministically.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberChange {
    /// The change to make.
    pub kind: MemberChangeKind,
    /// The initial members. The replicated state learns them from the first membership change.
    pub founders: Vec<MemberRecord>,
    /// Whether to reject a change that could lose the quorum (`--strict-reconfig-check`).
    pub is_strict: bool,
    /// The maximum number of learners (`--max-learners`).
    pub learners_max: u32,
}

/// The kinds of membership change. Add variants only at the end: existing logs store the variant index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChangeKind {
    /// Adds a member.
    Add(MemberRecord),
    /// Removes a member permanently.
    Remove(u64),
    /// Promotes a learner to a voter.
    Promote(u64),
    /// Changes a member's peer URLs.
    Update {
        /// The member id.
        id: u64,
        /// The new peer URLs.
        peer_urls: Vec<String>,
        /// The resolved address of the first peer URL.
        peer_addr: SocketAddr,
    },
    /// Makes this member the only voter and removes all others (`--force-new-cluster`).
    Alone(MemberRecord),
}
