//! The table that decides each safety mechanism for each kind of member.
//!
//! Guards read a field of [`KindRules`] instead of comparing kinds. There are no defaults, so a new kind or a new
//! mechanism does not compile until every combination is decided.

use super::types::MemberKind;

/// How the safety mechanisms treat one kind of member.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "one independent column per mechanism")]
pub struct KindRules {
    /// Membership: whether it may be a voter.
    pub may_vote: bool,
    /// Membership: whether it counts as a copy of the keys when it votes, and so may take over as the leader.
    pub is_copy: bool,
    /// Fork detection: all kinds compare lineages, which start with this origin.
    pub origin: OriginSource,
    /// Corruption checks: whether it compares state digests.
    pub(crate) compares_digests: bool,
    /// Repair and backup: whether its store can be the source of a snapshot.
    pub supplies_state: bool,
    /// Why it refuses `--force-new-cluster`, if it does.
    pub force_refusal: Option<&'static str>,
    /// Health: whether it serves keys, leases and watches.
    pub serves_keys: bool,
    /// Health: whether it is ready while it is a learner.
    pub is_ready_as_learner: bool,
}

/// How a restored member identifies its backup before the first leader has put that into the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OriginSource {
    /// It computes a digest of its keys.
    Keys,
    /// It has no keys, so the snapshot that it imports includes their digest.
    Snapshot,
}

const DATA: KindRules = KindRules {
    may_vote: true,
    is_copy: true,
    origin: OriginSource::Keys,
    compares_digests: true,
    supplies_state: true,
    force_refusal: None,
    serves_keys: true,
    is_ready_as_learner: false,
};

const ARBITER: KindRules = KindRules {
    may_vote: true,
    is_copy: false,
    origin: OriginSource::Snapshot,
    compares_digests: false,
    supplies_state: false,
    force_refusal: Some("an arbiter stores no keys: use --force-new-cluster on a data member"),
    serves_keys: false,
    is_ready_as_learner: false,
};

const READ_REPLICA: KindRules = KindRules {
    may_vote: false,
    is_copy: false,
    origin: OriginSource::Keys,
    compares_digests: true,
    supplies_state: true,
    force_refusal: Some(
        "--force-new-cluster makes this member a voter: remove --read-replica, for later starts too",
    ),
    serves_keys: true,
    is_ready_as_learner: true,
};

impl MemberKind {
    /// Returns this kind's row of the table.
    pub fn rules(self) -> &'static KindRules {
        match self {
            MemberKind::Data => &DATA,
            MemberKind::Arbiter => &ARBITER,
            MemberKind::ReadReplica => &READ_REPLICA,
        }
    }
}
